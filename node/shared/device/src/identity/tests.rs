use super::*;
use rc_node_streams::network::device_id;

fn ticket(n: u8) -> JoinTicket {
    JoinTicket::new(ClusterSecret::from([n; 32]), ["/ip4/192.0.2.1/tcp/4001".parse().unwrap()])
}

#[test]
fn an_identity_is_created_once_and_is_private() {
    let dir = tempfile::tempdir().unwrap();
    let first = load_or_create(dir.path()).unwrap().public().to_peer_id();
    assert_eq!(load_or_create(dir.path()).unwrap().public().to_peer_id(), first);
    assert_eq!(device_id(&first), device_id(&first));
    let secret = load_or_create_cluster(dir.path()).unwrap();
    assert_eq!(load_or_create_cluster(dir.path()).unwrap(), secret);
    #[cfg(unix)]
    for file in [IDENTITY_FILE, CLUSTER_FILE] {
        use std::os::unix::fs::PermissionsExt;
        let mode = std::fs::metadata(dir.path().join(file)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file}");
    }
}

#[test]
fn a_damaged_identity_is_reported_and_not_replaced() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join(IDENTITY_FILE), b"junk").unwrap();
    let error = load_or_create(dir.path()).unwrap_err().to_string();
    assert!(error.contains(IDENTITY_FILE), "{error}");
    assert_eq!(std::fs::read(dir.path().join(IDENTITY_FILE)).unwrap(), b"junk");
    std::fs::write(dir.path().join(CLUSTER_FILE), [1; 31]).unwrap();
    assert!(matches!(load_or_create_cluster(dir.path()), Err(IdentityError::Damaged { .. })));
}

#[test]
fn a_device_leaves_only_a_cluster_without_other_members() {
    let dir = tempfile::tempdir().unwrap();
    load_or_create_cluster(dir.path()).unwrap();
    join(dir.path(), &ticket(1)).unwrap();
    assert_eq!(cluster(dir.path()).unwrap(), Some(ClusterSecret::from([1; 32])));
    let (mut log, _) = LogStore::open(&dir.path().join(LOG_DIR), storage::StorageOptions::default()).unwrap();
    assert_eq!(log.cell(SEEDS_CELL), Some(b"/ip4/192.0.2.1/tcp/4001".as_slice()));
    assert!(matches!(join(dir.path(), &ticket(2)), Err(JoinError::InUse { .. })));
    let mut batch = WriteBatch::new();
    batch.put_cell("member/a", b"").unwrap();
    batch.put_cell("member/b", b"").unwrap();
    log.commit(&batch).unwrap();
    drop(log);
    assert!(matches!(join(dir.path(), &ticket(2)), Err(JoinError::AlreadyMember { members: 2 })));
    join(dir.path(), &ticket(1)).unwrap();
    assert_eq!(cluster(dir.path()).unwrap(), Some(ClusterSecret::from([1; 32])));
}
