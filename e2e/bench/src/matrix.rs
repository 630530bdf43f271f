//! What is measured: one line of [`CELLS`] is one cell of the matrix. What the loads do, request by request, stands in
//! [`crate::load`].

use std::fmt;

use Load::{CatchUp, Cycle, FanOut, Fill, Follow, Heartbeat, KeepAlive, OpenWatch, Rest};
use Request::{
    Compact, Count, Defragment, Get, GetSerializable, List, ListKeys, ListPage, ListStream, Put, Snapshot,
    Txn,
};

/// Keys that are there before a load begins, unless its cell says otherwise.
pub const KEYS: usize = 10_000;

/// The size of a value, unless its cell says otherwise.
const VALUE_BYTES: usize = 256;

pub const CELLS: &[Cell] = &[
    cell("put", Cycle(&[Put]), 1).headline(),
    cell("put", Cycle(&[Put]), 10),
    cell("put", Cycle(&[Put]), 100).headline(),
    cell("put", Cycle(&[Put]), 1000).headline(),
    cell("put", Cycle(&[Put]), 1).members(3).headline(),
    cell("put", Cycle(&[Put]), 10).members(3),
    cell("put", Cycle(&[Put]), 100).members(3).headline(),
    cell("put", Cycle(&[Put]), 1000).members(3),
    cell("put", Cycle(&[Put]), 1).tls(),
    cell("put", Cycle(&[Put]), 100).tls(),
    cell("put", Cycle(&[Put]), 1000).tls(),
    cell("put", Cycle(&[Put]), 100).members(3).tls(),
    cell("put", Cycle(&[Put]), 100).shared(),
    cell("put", Cycle(&[Put]), 1000).shared(),
    cell("put", Cycle(&[Put]), 100).members(3).shared(),
    cell("put by etcd's own load generator", Load::Benchmark, 100),
    cell("transaction of one put", Cycle(&[Txn]), 100),
    cell("heartbeat with 3 watchers", Heartbeat, 100).beside(Follow, 3).headline(),
    cell("heartbeat with 3 watchers", Heartbeat, 100).beside(Follow, 3).members(3),
    cell("read, linearizable", Cycle(&[Get]), 1),
    cell("read, linearizable", Cycle(&[Get]), 100).headline(),
    cell("read, linearizable", Cycle(&[Get]), 1000),
    cell("read, linearizable", Cycle(&[Get]), 100).members(3),
    cell("read, linearizable", Cycle(&[Get]), 100).tls(),
    cell("read, serializable", Cycle(&[GetSerializable]), 100),
    cell("a read, then 3 puts", Cycle(&[Get, Put, Put, Put]), 100),
    cell("a read, then 3 puts, of 4 KiB", Cycle(&[Get, Put, Put, Put]), 100).keys(1000).values(4 << 10),
    cell("a read, then 3 puts, of 64 KiB", Cycle(&[Get, Put, Put, Put]), 100).keys(1000).values(64 << 10),
    cell("3 reads, then a put", Cycle(&[Get, Get, Get, Put]), 100),
    cell("3 reads, then a put, of 4 KiB", Cycle(&[Get, Get, Get, Put]), 100).keys(1000).values(4 << 10),
    cell("3 reads, then a put, of 64 KiB", Cycle(&[Get, Get, Get, Put]), 100).keys(1000).values(64 << 10),
    cell("list of 10 k keys", Cycle(&[List]), 4).headline(),
    cell("list of 10 k keys, the first 500", Cycle(&[ListPage]), 4),
    cell("list of 10 k keys, without values", Cycle(&[ListKeys]), 4),
    cell("list of 10 k keys, their number", Cycle(&[Count]), 4),
    cell("list of 10 k keys, as a stream", Cycle(&[ListStream]), 4),
    cell("lease kept alive", KeepAlive, 100),
    cell("put that 1000 watchers hear of", FanOut, 1).headline(),
    cell("watch opened and closed", OpenWatch, 100),
    cell("snapshot of 100 k keys", Cycle(&[Snapshot]), 1).keys(100_000),
    cell("put while 100 k keys are listed", Cycle(&[Put]), 100).keys(100_000).beside(Cycle(&[ListStream]), 1),
    cell("put while 150 k values of 10 kB are listed", Cycle(&[Put]), 100)
        .keys(150_000)
        .values(10_000)
        .beside(Cycle(&[ListStream]), 1),
    cell("put during snapshots", Cycle(&[Put]), 100).keys(100_000).beside(Cycle(&[Snapshot]), 1),
    cell("put with a compaction a second", Cycle(&[Put]), 100).keys(100_000).beside(Cycle(&[Compact]), 1),
    cell("put with a defragmentation a second", Cycle(&[Put]), 100)
        .keys(100_000)
        .beside(Cycle(&[Defragment]), 1),
    cell("a member has missed 100 k keys", CatchUp, 0).members(3).keys(100_000),
    cell("at rest, 20 clusters", Rest, 0).members(3).clusters(20).headline(),
    cell("1 k keys, each put once", Fill, 500).keys(1000),
    cell("10 k keys, each put once", Fill, 500),
    cell("100 k keys, each put once", Fill, 500).keys(100_000),
    cell("1 M keys, each put once", Fill, 500).keys(1_000_000).headline(),
    cell("5 M keys, the last 100 k put one by one", Fill, 500).keys(5_000_000).timed(100_000),
];

/// One load on one kind of cluster.
#[derive(Debug)]
pub struct Cell {
    what: &'static str,
    pub load: Load,
    pub clients: usize,
    /// What goes on meanwhile without being timed, and how many clients do it.
    pub beside: Option<(Load, usize)>,
    pub members: usize,
    /// Clusters of that many members that run side by side. Only the first gets requests.
    pub clusters: usize,
    pub transport: Transport,
    pub cores: Cores,
    /// Keys that are there before, or that [`Load::Fill`] puts.
    pub keys: usize,
    /// The most keys that [`Load::Fill`] puts. The others are there before.
    pub timed: usize,
    pub value_bytes: usize,
    /// Whether it belongs to the short run and to the table at the head of the page.
    pub headline: bool,
}

/// What a client does again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// These requests in turn.
    Cycle(&'static [Request]),
    /// Puts each key once. Then the members are killed and started again.
    Fill,
    /// Updates objects in place as kubelets do with their Leases: only if it is as this client left it.
    Heartbeat,
    /// Hears of every change.
    Follow,
    /// Puts a key and waits until all its watchers heard of it.
    FanOut,
    OpenWatch,
    KeepAlive,
    /// No client does anything. A follower is away while the keys are put, and comes back.
    CatchUp,
    /// Nothing.
    Rest,
    /// Puts, by etcd's `benchmark`: shows whether our load generator tells the same.
    Benchmark,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Put,
    Get,
    GetSerializable,
    Txn,
    List,
    ListPage,
    ListKeys,
    ListStream,
    Count,
    Snapshot,
    /// After a second.
    Compact,
    /// After a second.
    Defragment,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Plain,
    Tls,
}

/// What the servers and the load generator run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cores {
    /// All servers on one core, the load generator on another.
    Apart,
    /// Everything on two cores.
    Shared,
}

const fn cell(what: &'static str, load: Load, clients: usize) -> Cell {
    Cell {
        what,
        load,
        clients,
        beside: None,
        members: 1,
        clusters: 1,
        transport: Transport::Plain,
        cores: Cores::Apart,
        keys: KEYS,
        timed: usize::MAX,
        value_bytes: VALUE_BYTES,
        headline: false,
    }
}

impl Cell {
    const fn members(mut self, members: usize) -> Self {
        self.members = members;
        self
    }

    const fn tls(mut self) -> Self {
        self.transport = Transport::Tls;
        self
    }

    const fn shared(mut self) -> Self {
        self.cores = Cores::Shared;
        self
    }

    const fn keys(mut self, keys: usize) -> Self {
        self.keys = keys;
        self
    }

    const fn timed(mut self, keys: usize) -> Self {
        self.timed = keys;
        self
    }

    /// How many keys the load itself brings.
    pub fn new_keys(&self) -> usize {
        if self.load == Fill { self.keys.min(self.timed) } else { 0 }
    }

    const fn values(mut self, bytes: usize) -> Self {
        self.value_bytes = bytes;
        self
    }

    const fn clusters(mut self, clusters: usize) -> Self {
        self.clusters = clusters;
        self
    }

    const fn beside(mut self, load: Load, clients: usize) -> Self {
        self.beside = Some((load, clients));
        self
    }

    const fn headline(mut self) -> Self {
        self.headline = true;
        self
    }
}

/// The cell's name, by which results and explanations refer to it.
impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)?;
        match self.clients {
            0 => {}
            1 => f.write_str(", 1 client")?,
            clients => write!(f, ", {clients} clients")?,
        }
        if self.members > 1 {
            write!(f, ", {} members", self.members)?;
        }
        if self.transport == Transport::Tls {
            f.write_str(", TLS")?;
        }
        if self.cores == Cores::Shared {
            f.write_str(", shared cores")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_cell_has_a_name_of_its_own() {
        let names: BTreeSet<String> = CELLS.iter().map(Cell::to_string).collect();
        assert_eq!(names.len(), CELLS.len());
        assert!(names.contains("put, 100 clients, 3 members, TLS"), "{names:?}");
    }
}
