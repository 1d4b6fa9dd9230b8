//! Replaces, removes and restores masters. No other layer gives up a master's server.
//!
//! It may read the cloud and the cluster, and remove members from etcd. It changes the cloud only through the
//! records, on which the caller's next pass acts. A master is always in one [`Phase`](phase::Phase), and
//! [one rule](model::cluster::quorum) decides whether it may go.
//!
//! # An upgrade of three masters
//! The conductor takes one master at a time. For the first, it waits until the rule permits the step, takes a
//! snapshot, and then makes two calls, with a drain between them. Each call is repeated until it is done,
//! and each row below is one commit or one effect outside the records.
//!
//! | # | Step | Phase after it | A crash after it leaves |
//! |---|---|---|---|
//! | 1 | [`Half::Prepare`](replace::Half) defines the successor, and asks the rule and the gate. | `Serving` | Nothing. The next owner asks again. |
//! | 2 | The server becomes *outgoing*, and the slot gets the new definition. | `Preparing` | A master that serves. The next owner's pass builds the successor. |
//! | 3 | Passes create the port, the pool's member and the server. The node redeems its token, and [runs a pod](crate::boot::rehearsal) without joining. | `Prepared` | Two servers, of which only the old one is in etcd. A create request without a response is found by its mark. |
//! | 4 | The conductor drains the master, and asks the rule again. | `Prepared` | A cordoned master. The drain is repeated. |
//! | 5 | `Half::Finish` asks the rule and the gate again, and releases the outgoing server. **This is final.** | `Joining` | A condemned server, which any later pass deletes. |
//! | 6 | A pass deletes it. The successor gets its script, and removes its predecessor from etcd. | `Joining` | Two working members, which are a quorum with or without the third. The node goes on by itself. |
//! | 7 | The successor joins etcd, and reports its boot. | `Serving` | A report in its token's row, which the next read applies. |
//!
//! The conductor then waits until the Node is ready, and takes the next master.
//!
//! If the operation ends before step 5, by a failure or a cancellation, the next operation or upkeep deletes
//! the successor and reinstates the outgoing server (`recovery`). After step 5, upkeep completes the
//! replacement. If Nova cannot build the successor, the master is rolled back: it gets a server of the
//! definition with which it has last booted.
//!
//! # Variations
//! * If the quota or the hosts do not suffice for both servers, step 3 creates only the port, or steps 2 and
//!   3 are left out. They are also left out for a master whose server does not run.
//! * A single master is never outgoing, because its successor needs its port and its volume.
//! * With more than three masters, others may be dead too, and etcd admits no new member beside a dead one.
//!   So between steps 5 and 6 the successor is `AwaitingExpulsions`, until the owner has looked for those and
//!   has recorded them as `Expelled` (`membership`). The successor then removes them before it joins.
//! * A `restore` takes all masters through steps 2 to 7 together. It needs no quorum.
//! * A `hibernation` does the same, with a pause between the deletion of the old servers and step 3. Its
//!   successors may [start etcd together](crate::records::founding) instead of joining.

pub(crate) mod hibernation;
pub(crate) mod membership;
pub(crate) mod phase;
pub(crate) mod recovery;
pub(crate) mod remove;
pub(crate) mod replace;
pub(crate) mod restore;
mod retirement;
mod succession;
pub(crate) mod successor;
