//! Tests of the admission of MeshHTTPRoutes and MeshTCPRoutes.
