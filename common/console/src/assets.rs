//! The style sheets, script and icon, which are embedded in the binary.

use std::sync::LazyLock;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};

/// Name, media type and content.
const ASSETS: [(&str, &str, &str); 5] = [
    ("base.css", "text/css", include_str!("../assets/base.css")),
    ("pages.css", "text/css", include_str!("../assets/pages.css")),
    (
        "narrow.css",
        "text/css",
        include_str!("../assets/narrow.css"),
    ),
    (
        "console.js",
        "text/javascript",
        include_str!("../assets/console.js"),
    ),
    (
        "icon.svg",
        "image/svg+xml",
        include_str!("../assets/icon.svg"),
    ),
];

/// Returns the URL of an asset. It changes with the content, so browsers may cache it forever.
pub(crate) fn url(name: &str) -> String {
    static VERSION: LazyLock<blake3::Hash> =
        LazyLock::new(|| blake3::hash(ASSETS.map(|(_, _, content)| content).concat().as_bytes()));
    format!("/gui/assets/{name}?v={:.12}", VERSION.to_hex().as_str())
}

pub(crate) async fn serve(Path(name): Path<String>) -> Response {
    match ASSETS
        .into_iter()
        .find(|(asset_name, ..)| *asset_name == name)
    {
        Some((_, media_type, content)) => {
            let cache = (CACHE_CONTROL, "max-age=31536000, immutable");
            ([(CONTENT_TYPE, media_type), cache], content).into_response()
        }
        None => StatusCode::NOT_FOUND.into_response(),
    }
}
