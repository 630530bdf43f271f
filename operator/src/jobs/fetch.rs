//! `operator fetch-backup`: downloads a stored snapshot, checks it, and only then gives it its name.

use std::path::Path;

use bytes::{Buf, Bytes};
use crds::progress::TransferStage;
use futures::StreamExt;
use kvnode_storage::trailer::{TrailerCheck, hex};
use object_store::ObjectStoreExt;
use serde::Serialize;
use sha2::{Digest, Sha256};
use tokio::fs::File;
use tokio::io::AsyncWriteExt;
use zstd::stream::raw::{self, Operation};

use super::progress::Progress;
use super::{JobError, USE_ANOTHER, file_error};
use crate::cli::{ExpectedArgs, FetchArgs};
use crate::limits;
use crate::store::{self, Doing, Target};

/// First bytes of a Zstandard frame.
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// What a fetch leaves in the termination message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct FetchResult {
    /// URL of the object.
    pub location: String,
    /// Bytes written, after decompression.
    pub total_size_bytes: u64,
    /// Bytes stored.
    #[serde(skip)]
    pub size_bytes: u64,
    /// SHA-256 of the stored object.
    pub sha256: String,
}

/// What the stored object must be, where that was recorded.
#[derive(Clone, Debug, Default)]
pub struct Expected {
    /// Bytes stored.
    pub size_bytes: Option<u64>,
    /// SHA-256 of the stored object.
    pub sha256: Option<String>,
    /// Most bytes of the snapshot, after decompression.
    pub max_bytes: Option<u64>,
}

impl From<ExpectedArgs> for Expected {
    fn from(args: ExpectedArgs) -> Self {
        Self { size_bytes: args.size, sha256: args.sha256, max_bytes: args.max_bytes }
    }
}

/// Runs the command.
pub async fn run(args: FetchArgs) -> Result<FetchResult, JobError> {
    let target = store::open(&args.store)?;
    let partial = args.output.with_extension("part");
    if let Some(dir) = args.output.parent() {
        tokio::fs::create_dir_all(dir).await.map_err(|e| file_error("creating", dir, e))?;
    }
    let fetched = download(&target, &args.expected.into(), &partial).await;
    if fetched.is_err() {
        // A partial file would take the space that the next attempt needs.
        let _best_effort = tokio::fs::remove_file(&partial).await;
    }
    let result = fetched?;
    tokio::fs::rename(&partial, &args.output).await.map_err(|e| file_error("renaming", &partial, e))?;
    tracing::info!(location = target.location, file = %args.output.display(), "fetched and verified");
    Ok(result)
}

/// Writes the snapshot in the stored object to `partial`, decompressed, and checks it against its own checksum and what
/// is expected of it.
pub async fn download(target: &Target, expected: &Expected, partial: &Path) -> Result<FetchResult, JobError> {
    let damaged = |why: String| JobError::Damaged { what: target.location.clone(), why, next: USE_ANOTHER };
    let answer = target.store.get(&target.path).await.map_err(|e| target.explain(Doing::Reading, e))?;
    if let Some(size) = expected.size_bytes.filter(|size| *size != answer.meta.size) {
        return Err(damaged(format!("it has {} bytes, the backup had {size}", answer.meta.size)));
    }
    let size_bytes = answer.meta.size;
    let mut progress = Progress::new(TransferStage::Download, Some(size_bytes));
    let mut file = File::create(partial).await.map_err(|e| file_error("creating", partial, e))?;
    let (mut hash, mut check, mut decoder) =
        (Sha256::new(), TrailerCheck::default(), Decoder::Undecided(Vec::new()));
    let mut written_bytes = 0u64;
    let mut parts = answer.into_stream();
    while let Some(part) = parts.next().await {
        let part = part.map_err(|e| target.explain(Doing::Reading, e))?;
        hash.update(&part);
        progress.add(part.len() as u64);
        decoder.feed(part).map_err(|e| damaged(format!("it does not decompress: {e}")))?;
        while let Some(plain) =
            decoder.next_step().map_err(|e| damaged(format!("it does not decompress: {e}")))?
        {
            check.update(&plain);
            written_bytes = written_bytes.saturating_add(plain.len() as u64);
            if let Some(max_bytes) = expected.max_bytes.filter(|most| written_bytes > *most) {
                return Err(JobError::TooLarge { location: target.location.clone(), max_bytes });
            }
            file.write_all(&plain).await.map_err(|e| file_error("writing", partial, e))?;
        }
    }
    let rest = decoder.finish();
    check.update(&rest);
    file.write_all(&rest).await.map_err(|e| file_error("writing", partial, e))?;
    file.sync_all().await.map_err(|e| file_error("syncing", partial, e))?;
    progress.done();
    let sha256 = hex(&hash.finalize());
    let recorded = expected.sha256.as_deref();
    if let Some(expected) = recorded.filter(|recorded| !recorded.eq_ignore_ascii_case(&sha256)) {
        return Err(damaged(format!("its SHA-256 is {sha256}, the backup had {expected}")));
    }
    let checked = check.finish().map_err(|error| damaged(error.to_string()))?;
    let (location, total_size_bytes) = (target.location.clone(), checked.total_bytes);
    Ok(FetchResult { location, total_size_bytes, size_bytes, sha256 })
}

/// Decompresses if the first bytes say that there is something to decompress. It does so in small steps, because four
/// bytes can stand for a hundred thousand.
enum Decoder {
    Undecided(Vec<u8>),
    Plain(Bytes),
    Zstd(Box<Zstd>),
}

struct Zstd {
    decoder: raw::Decoder<'static>,
    /// What came and was not decompressed yet.
    input: Bytes,
}

impl Decoder {
    /// Takes what came. [`Self::next_step`] must have given all that there was before.
    fn feed(&mut self, part: Bytes) -> std::io::Result<()> {
        match self {
            Self::Plain(held) => *held = part,
            Self::Zstd(zstd) => zstd.input = part,
            Self::Undecided(held) => {
                held.extend_from_slice(&part);
                if held.len() >= ZSTD_MAGIC.len() {
                    let input = Bytes::from(std::mem::take(held));
                    *self = if input.starts_with(&ZSTD_MAGIC) {
                        Self::Zstd(Box::new(Zstd { decoder: raw::Decoder::new()?, input }))
                    } else {
                        Self::Plain(input)
                    };
                }
            }
        }
        Ok(())
    }

    /// Some of what follows; `None` if more has to come first.
    fn next_step(&mut self) -> std::io::Result<Option<Bytes>> {
        match self {
            Self::Undecided(_) => Ok(None),
            Self::Plain(held) => Ok(Some(std::mem::take(held)).filter(|plain| !plain.is_empty())),
            Self::Zstd(zstd) => zstd.next_step(),
        }
    }

    /// What is left of an object too short to decide about.
    fn finish(self) -> Bytes {
        match self {
            Self::Undecided(held) => Bytes::from(held),
            Self::Plain(_) | Self::Zstd(_) => Bytes::new(),
        }
    }
}

impl Zstd {
    fn next_step(&mut self) -> std::io::Result<Option<Bytes>> {
        let mut step = vec![0; limits::DECOMPRESSION_STEP_BYTES];
        loop {
            let status = self.decoder.run_on_buffers(&self.input, &mut step)?;
            self.input.advance(status.bytes_read);
            if status.bytes_written > 0 {
                step.truncate(status.bytes_written);
                return Ok(Some(step.into()));
            }
            if self.input.is_empty() || status.bytes_read == 0 {
                return Ok(None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn what_is_decompressed_comes_in_small_steps() {
        let length = 4 * limits::DECOMPRESSION_STEP_BYTES;
        let zeros = std::io::repeat(0).take(length as u64);
        let mut decoder = Decoder::Undecided(Vec::new());
        decoder.feed(zstd::encode_all(zeros, 19).unwrap().into()).unwrap();
        let mut steps = Vec::new();
        while let Some(step) = decoder.next_step().unwrap() {
            steps.push(step.len());
        }
        assert_eq!(steps.iter().sum::<usize>(), length);
        assert!(steps.iter().all(|bytes| *bytes <= limits::DECOMPRESSION_STEP_BYTES), "{steps:?}");
    }
}
