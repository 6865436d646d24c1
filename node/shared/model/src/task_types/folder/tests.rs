use super::*;

#[test]
fn a_folder_is_below_the_home_by_its_hint_or_by_its_path() {
    for (path, hint, expected) in [
        ("/srv/me/src/app", Some("src/app"), Some("src/app")),
        ("/home/me/src/app", None, Some("src/app")),
        ("/Users/me/notes", None, Some("notes")),
        ("/home/me", None, None),
        ("/srv/me/notes", None, None),
        ("/home/me/notes", Some("../notes"), None),
    ] {
        let mut hints = FolderHints::default();
        hints.below_home = hint.map(|below: &str| rc_node_base::file_details::BytePath(below.into()));
        let folder =
            CommandFolder { origin: FolderOrigin { left_out: Vec::new(), path: path.into() }, tree: None, hints };
        assert_eq!(folder.below_home(), expected.map(PathBuf::from), "{path}");
    }
}
