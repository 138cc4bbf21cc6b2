use super::*;

#[test]
fn number_selects_newest_known_version() {
    for version in [ClusterVersion::V1, ClusterVersion::V2] {
        assert_eq!(ClusterVersion::at_most(version.number()), version);
    }
    let supported = ClusterVersion::supported();
    assert_eq!(ClusterVersion::at_most(u32::MAX), supported);
}
