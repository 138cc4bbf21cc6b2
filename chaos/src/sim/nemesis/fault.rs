//! Faults that can be injected.

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fault {
    /// Splits the nodes into two groups that cannot reach each other.
    Partition,
    /// Partitions two nodes from each other.
    Link,
    /// Drops messages from one node to another, in one direction only.
    OneWay,
    /// Drops all messages to a node. The node can still send.
    DropInbound,
    /// Drops all messages from a node. The node can still receive.
    DropOutbound,
    /// Holds datagrams between two nodes and releases them later.
    Hold,
    /// Increases network latency.
    Delay,
    /// Adds a constant delay to all nodes or to one distant node. The round-trip time may exceed
    /// the heartbeat interval.
    WideArea,
    /// Drops random datagrams.
    Loss,
    /// Duplicates random datagrams.
    Duplicate,
    /// Kills a process and discards its unsynced writes.
    Crash,
    /// Crashes all nodes at the same time.
    PowerLoss,
    /// Increases fsync latency.
    SlowDisk,
    /// Fails the next fsync.
    FailedSync,
    /// Fills a disk.
    FullDisk,
    /// Moves a wall clock forward or backward.
    ClockJump,
    /// Makes a node start an election.
    Election,
    /// Transfers leadership to a random node.
    TransferLeader,
    /// Makes a node write a snapshot.
    Snapshot,
    /// Makes a node purge its log up to its snapshot.
    Purge,
    /// Changes the set of voters.
    Churn,
    /// Flips a bit on a disk. The node must rejoin with a new ID and an empty disk.
    BitRot,
    /// Restores a node's disks from an old image while all peers are reachable. The node must
    /// detect the rollback. If a peer recorded a newer acknowledgment than the image has, the node
    /// rejoins with a new ID and an empty disk.
    StaleDisk,
}

/// All fault kinds.
pub const FAULTS: [Fault; 23] = [
    Fault::Partition,
    Fault::Link,
    Fault::OneWay,
    Fault::DropInbound,
    Fault::DropOutbound,
    Fault::Hold,
    Fault::Delay,
    Fault::WideArea,
    Fault::Loss,
    Fault::Duplicate,
    Fault::Crash,
    Fault::PowerLoss,
    Fault::SlowDisk,
    Fault::FailedSync,
    Fault::FullDisk,
    Fault::ClockJump,
    Fault::Election,
    Fault::TransferLeader,
    Fault::Snapshot,
    Fault::Purge,
    Fault::Churn,
    Fault::BitRot,
    Fault::StaleDisk,
];
