//! By what a snapshot is known: hash, revision, keys and size, as `etcdutl snapshot status` counts them, and its place in the log.

use std::{
    collections::HashSet,
    hash::{DefaultHasher, Hash, Hasher},
    path::Path,
};

use bytes::Bytes;
use kvnode_proto::mvccpb::KeyValue;
use prost::Message;

use crate::{
    bolt::{BoltError, Reader},
    checkpoint::be_u64,
    vfs::Vfs,
};

/// What `etcdutl snapshot status` prints, and the newest entry in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// CRC-32C over bucket names, keys and values in order.
    pub hash: u32,
    /// Main part of the last revision in the file; 0 if there is none.
    pub revision: i64,
    /// Keys that exist at that revision.
    pub total_keys: u64,
    /// Length of the image, without trailer or unused space, in bytes.
    pub total_bytes: u64,
    /// Version of the storage format, empty before etcd 3.6.
    pub version: String,
    /// Index of the newest raft entry that it holds, if recorded.
    pub raft_index: Option<u64>,
    /// Term of that entry, if recorded.
    pub raft_term: Option<u64>,
}

/// Reads a whole snapshot or checkpoint, checking every page, and counts. Does not look at the SHA-256 trailer; that
/// is for [`crate::snapshot_file::verify`].
///
/// # Errors
/// The file is not a bolt file, a page is damaged, a revision is malformed, or the disk refused.
pub fn status(vfs: &dyn Vfs, path: &Path) -> Result<Status, BoltError> {
    let reader = Reader::open(vfs, path)?;
    let mut status = Status { total_bytes: reader.image_bytes(), ..Status::default() };
    let mut living = HashSet::new();
    let mut pages = reader.top_pages();
    for bucket in reader.buckets() {
        status.hash = crc32c::crc32c_append(status.hash, bucket.as_bytes());
        let mut items = reader.items_tracked(bucket, pages);
        for item in items.by_ref() {
            let (key, value) = item?;
            status.hash = crc32c::crc32c_append(status.hash, &key);
            status.hash = crc32c::crc32c_append(status.hash, &value);
            match (bucket, &key[..]) {
                ("key", _) => count_revision(&mut status, &mut living, &key, value).ok_or_else(|| {
                    BoltError::NotBolt { path: path.to_owned(), reason: "a revision in it is malformed" }
                })?,
                ("meta", b"storageVersion") => status.version = String::from_utf8_lossy(&value).into_owned(),
                ("meta", b"consistent_index") => status.raft_index = be_u64(&value),
                ("meta", b"term") => status.raft_term = be_u64(&value),
                _ => {}
            }
        }
        pages = items.into_pages();
    }
    reader.check_all_pages_accounted(pages)?;
    status.total_keys = living.len() as u64;
    Ok(status)
}

/// Bytes of a revision: main, an underscore, sub.
const REVISION_BYTES: usize = 17;

fn count_revision(status: &mut Status, living: &mut HashSet<u128>, key: &[u8], value: Bytes) -> Option<()> {
    if key.len() < REVISION_BYTES {
        return None;
    }
    status.revision = i64::from_be_bytes(*key.first_chunk()?);
    let record = KeyValue::decode(value).ok()?;
    if key.get(REVISION_BYTES) == Some(&b't') {
        living.remove(&fingerprint(&record.key));
    } else {
        living.insert(fingerprint(&record.key));
    }
    Some(())
}

/// Stands for a key: the keys themselves would need as much memory as a member has.
fn fingerprint(key: &[u8]) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, key).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}
