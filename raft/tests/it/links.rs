//! An in-memory network with delay and partitions, for tests in simulated time.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use raft::platform::{BoxedIo, Listener, Network};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadHalf, WriteHalf, duplex, split},
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

#[derive(Debug, Default)]
pub(crate) struct Links {
    pub(crate) one_way_delay: Duration,
    /// Members whose traffic is held up in both directions.
    pub(crate) isolated: BTreeSet<u64>,
    /// Members that can call others, but whose own port is blocked.
    pub(crate) blocked: BTreeSet<u64>,
    listeners: BTreeMap<String, (u64, mpsc::Sender<DuplexStream>)>,
}

/// One member's access to the network.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) member: u64,
    pub(crate) links: Arc<Mutex<Links>>,
}

impl Host {
    fn delay(&self) -> Duration {
        self.links.lock().unwrap().one_way_delay
    }

    async fn reachable(&self, other: u64) {
        let held = |links: &Links| {
            links.isolated.contains(&self.member)
                || links.isolated.contains(&other)
                || links.blocked.contains(&other)
        };
        while held(&self.links.lock().unwrap()) {
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Carries bytes in one direction until either end closes.
    async fn carry(self, other: u64, mut from: ReadHalf<DuplexStream>, mut to: WriteHalf<DuplexStream>) {
        let (sent, mut in_flight) = mpsc::channel(4_096);
        let host = &self;
        let send = async move {
            let mut buffer = vec![0; 16 << 10];
            while let Ok(length @ 1..) = from.read(&mut buffer).await {
                sent.send((Instant::now() + host.delay(), buffer[..length].to_vec())).await.unwrap_or(());
            }
        };
        let deliver = async move {
            while let Some((due, bytes)) = in_flight.recv().await {
                sleep_until(due).await;
                host.reachable(other).await;
                to.write_all(&bytes).await.unwrap_or(());
            }
            to.shutdown().await.unwrap_or(());
        };
        tokio::join!(send, deliver);
    }
}

#[async_trait::async_trait]
impl Network for Host {
    async fn connect(&self, address: &str) -> io::Result<BoxedIo> {
        // The handshakes of TCP and TLS take a round trip each.
        sleep(self.delay() * 4).await;
        let listener = self.links.lock().unwrap().listeners.get(address).cloned();
        let (other, backlog) = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        self.reachable(other).await;
        let (client, near) = duplex(64 << 10);
        let (far, server) = duplex(64 << 10);
        backlog.send(server).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
        let (near_in, near_out) = split(near);
        let (far_in, far_out) = split(far);
        tokio::spawn(self.clone().carry(other, near_in, far_out));
        tokio::spawn(self.clone().carry(other, far_in, near_out));
        Ok(Box::new(client))
    }

    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        let (sender, backlog) = mpsc::channel(64);
        self.links.lock().unwrap().listeners.insert(address.to_owned(), (self.member, sender));
        Ok(Box::new(Backlog(address.to_owned(), backlog)))
    }
}

struct Backlog(String, mpsc::Receiver<DuplexStream>);

#[async_trait::async_trait]
impl Listener for Backlog {
    async fn accept(&mut self) -> io::Result<(BoxedIo, String)> {
        Ok((Box::new(self.1.recv().await.ok_or(io::ErrorKind::BrokenPipe)?), String::new()))
    }

    fn local(&self) -> String {
        self.0.clone()
    }
}
