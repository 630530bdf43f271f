//! The keys of one node, side by side in one allocation: a search touches one piece of memory, and versions of a node share it
//! for as long as no key comes or goes.

use std::{iter::repeat_n, ops::Range, sync::Arc};

/// How an end is written.
type End = [u8; 4];

/// Sorted keys in one allocation.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyBlock {
    len: usize,
    /// For each key where it ends among the keys, and then the keys.
    block: Arc<[u8]>,
}

impl KeyBlock {
    /// Of keys that are in order.
    pub(super) fn of<'a>(keys: impl Iterator<Item = &'a [u8]> + Clone) -> Self {
        let (len, bytes) = keys.clone().fold((0, 0), |(len, bytes), key| (len + 1, bytes + key.len()));
        Self::filled(len, bytes, |ends, bytes| {
            let mut start = 0;
            for (end, key) in ends.iter_mut().zip(keys) {
                bytes[start..start + key.len()].copy_from_slice(key);
                start += key.len();
                *end = written(start);
            }
        })
    }

    fn filled(len: usize, bytes: usize, fill: impl FnOnce(&mut [End], &mut [u8])) -> Self {
        let mut block: Arc<[u8]> = repeat_n(0, len * size_of::<End>() + bytes).collect();
        let (ends, bytes) = Arc::make_mut(&mut block).split_at_mut(len * size_of::<End>());
        fill(ends.as_chunks_mut().0, bytes);
        Self { len, block }
    }

    fn parts(&self) -> (&[End], &[u8]) {
        let (ends, bytes) = self.block.split_at(self.len * size_of::<End>());
        (ends.as_chunks().0, bytes)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn byte_len(&self) -> usize {
        self.parts().1.len()
    }

    pub(super) fn get(&self, i: usize) -> &[u8] {
        let (ends, bytes) = self.parts();
        &bytes[self.start(i)..read(ends[i])]
    }

    /// Index of `key`, or where it would stand.
    pub(super) fn search(&self, key: &[u8]) -> Result<usize, usize> {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let mid = low + (high - low) / 2;
            match self.get(mid).cmp(key) {
                std::cmp::Ordering::Less => low = mid + 1,
                std::cmp::Ordering::Equal => return Ok(mid),
                std::cmp::Ordering::Greater => high = mid,
            }
        }
        Err(low)
    }

    pub(super) fn insert(&mut self, i: usize, key: &[u8]) {
        let ((old_ends, old_bytes), start) = (self.parts(), self.start(i));
        let end = start + key.len();
        *self = Self::filled(self.len + 1, old_bytes.len() + key.len(), |ends, bytes| {
            ends[..i].copy_from_slice(&old_ends[..i]);
            ends[i] = written(end);
            for (new, old) in ends[i + 1..].iter_mut().zip(&old_ends[i..]) {
                *new = written(read(*old) + key.len());
            }
            bytes[..start].copy_from_slice(&old_bytes[..start]);
            bytes[start..end].copy_from_slice(key);
            bytes[end..].copy_from_slice(&old_bytes[start..]);
        });
    }

    /// The keys with these indexes.
    pub(super) fn part(&self, indexes: Range<usize>) -> Self {
        Self::of(indexes.map(|i| self.get(i)))
    }

    /// Keeps the keys for whose index `keep` says so.
    pub(super) fn retain(&self, keep: impl Fn(usize) -> bool) -> Self {
        Self::of((0..self.len()).filter(|i| keep(*i)).map(|i| self.get(i)))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        (0..self.len()).map(|i| self.get(i))
    }

    fn start(&self, i: usize) -> usize {
        i.checked_sub(1).map_or(0, |before| read(self.parts().0[before]))
    }
}

fn read(end: End) -> usize {
    u32::from_ne_bytes(end) as usize
}

fn written(end: usize) -> End {
    u32::try_from(end).expect("nodes split long before 4 GiB").to_ne_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_stay_sorted_and_whole() {
        let mut block = KeyBlock::default();
        for key in ["m", "a", "zz", "", "mm", "b"] {
            let at = block.search(key.as_bytes()).unwrap_err();
            block.insert(at, key.as_bytes());
        }
        assert_eq!(block.iter().collect::<Vec<_>>(), [&b""[..], b"a", b"b", b"m", b"mm", b"zz"]);
        assert_eq!(block.search(b"mm"), Ok(4));
        let right = block.part(2..6);
        assert_eq!(block.part(0..2).iter().collect::<Vec<_>>(), [&b""[..], b"a"]);
        assert_eq!(right.iter().collect::<Vec<_>>(), [&b"b"[..], b"m", b"mm", b"zz"]);
        assert_eq!(right.retain(|i| i % 2 == 1).iter().collect::<Vec<_>>(), [&b"m"[..], b"zz"]);
    }
}
