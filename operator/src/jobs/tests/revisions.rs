//! The revision with which a restored cluster begins.

use kvnode_storage::bolt::Reader;
use kvnode_storage::vfs::RealDisk;

use super::*;

/// Restores a snapshot, and gives the checkpoint that the member starts from.
async fn restored(snapshot: Vec<u8>) -> (Reader, Vec<u8>) {
    let dir = dirs();
    std::fs::create_dir(dir.path().join("volume")).unwrap();
    std::fs::write(dir.path().join("store/1.db"), snapshot).unwrap();
    let args = restore_args(&dir, "1.db");
    restore::run(args.clone()).await.unwrap();
    let checkpoint = args.data_dir.unwrap().join("member/snap/db");
    (Reader::open(&RealDisk, &checkpoint).unwrap(), std::fs::read(checkpoint).unwrap())
}

fn assert_compacted(checkpoint: &Reader, revision: i64) {
    let row = checkpoint.get("meta", b"scheduledCompactRev").unwrap().expect("a compaction");
    assert_eq!(row, [&revision.to_be_bytes()[..], b"_\0\0\0\0\0\0\0\0"].concat(), "{revision}");
}

#[tokio::test]
async fn a_restore_leaves_out_the_revisions_that_clients_may_have_seen() {
    let db = Db::new();
    let (first, bytes) = restored(db.snapshot()).await;
    assert_compacted(&first, 1_000_002_000);
    let keys: Vec<_> = first.items("key").map(Result::unwrap).collect();
    assert!(keys == db.records, "the keys stay as they were");
    // A backup of that cluster, before it is written to, has no key of its revision.
    assert_compacted(&restored(bytes).await.0, 2_000_002_000);
    assert_compacted(&restored(Db::of(Vec::new()).snapshot()).await.0, 1_000_000_001);
}
