//! Gathers what a connection writes in one turn, and hands it to the socket in one piece.
//!
//! h2 flushes after every frame with more than 256 bytes of data. Each flush is a system call and a packet, and with TLS a
//! record, so ten answers that are ready together would cost ten of each. [`Cork`] holds these flushes back until the
//! connection has nothing more to do.
//!
//! Never: holds bytes while the connection waits, or more of them than [`CORK_BYTES`].

use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, ready},
};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::limits::{CORK_BYTES, CORKED_WRITE_BYTES};

/// A stream whose flushes wait for [`Cork::drive`]. Clones share it.
pub struct Cork<IO>(Arc<Mutex<Corked<IO>>>);

struct Corked<IO> {
    io: IO,
    /// What was written and has not reached `io`.
    held: Vec<u8>,
    /// Whether anything was written since `io` was last flushed.
    is_written: bool,
}

impl<IO> Clone for Cork<IO> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<IO: AsyncWrite + Unpin> Cork<IO> {
    /// Takes a stream over. A clone goes to the connection.
    pub fn new(io: IO) -> Self {
        Self(Arc::new(Mutex::new(Corked { io, held: Vec::new(), is_written: false })))
    }

    /// Runs the connection that writes to this stream, and sends what it has written after each of its turns. A connection that
    /// ends in order shuts the stream down, which sends the rest.
    ///
    /// # Errors
    /// The stream takes no more bytes.
    pub async fn drive<T>(self, connection: impl Future<Output = T>) -> io::Result<T> {
        let mut connection = pin!(connection);
        poll_fn(|context| {
            let turn = connection.as_mut().poll(context);
            // The socket wakes this task when it has room for the rest.
            match (turn, self.0.lock().poll_flush(context)) {
                (Poll::Pending, Poll::Ready(Err(error))) => Poll::Ready(Err(error)),
                (turn, _) => turn.map(Ok),
            }
        })
        .await
    }
}

impl<IO: AsyncWrite + Unpin> Corked<IO> {
    fn poll_release(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            match ready!(Pin::new(&mut self.io).poll_write(context, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => drop(self.held.drain(..sent)),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_written {
            ready!(self.poll_release(context))?;
            ready!(Pin::new(&mut self.io).poll_flush(context))?;
            // Most connections are silent most of the time.
            (self.held, self.is_written) = (Vec::new(), false);
        }
        Poll::Ready(Ok(()))
    }

    fn poll_write(&mut self, context: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let bytes: usize = parts.iter().map(|part| part.len()).sum();
        self.is_written = true;
        if bytes > CORKED_WRITE_BYTES {
            ready!(self.poll_release(context))?;
            return Pin::new(&mut self.io).poll_write_vectored(context, parts);
        }
        if self.held.len() + bytes > CORK_BYTES {
            ready!(self.poll_release(context))?;
        }
        self.held.reserve(bytes);
        parts.iter().for_each(|part| self.held.extend_from_slice(part));
        Poll::Ready(Ok(bytes))
    }
}

impl<IO: AsyncRead + Unpin> AsyncRead for Cork<IO> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().io).poll_read(context, buffer)
    }
}

impl<IO: AsyncWrite + Unpin> AsyncWrite for Cork<IO> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(data)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.0.lock().poll_write(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut corked = self.0.lock();
        ready!(corked.poll_flush(context))?;
        Pin::new(&mut corked.io).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio_util::io::InspectWriter;

    use super::*;

    #[tokio::test]
    async fn what_is_written_in_one_turn_leaves_in_one_piece_when_the_connection_waits() {
        let mut writes = Vec::new();
        let cork = Cork::new(InspectWriter::new(tokio::io::sink(), |data| writes.push(data.len())));
        let mut io = cork.clone();
        let connection = async move {
            for _ in 0..10 {
                io.write_all(&[7; 300]).await.unwrap();
                io.flush().await.unwrap();
            }
            pending::<()>().await;
        };
        assert!(cork.drive(connection).now_or_never().is_none());
        assert_eq!(writes, [3000]);
    }

    #[tokio::test]
    async fn a_slow_reader_gets_every_byte_in_order_and_little_is_held_for_it() {
        let (near, mut far) = duplex(1000);
        let sizes = [1, 300, CORKED_WRITE_BYTES + 1].into_iter().chain([CORKED_WRITE_BYTES; 20]);
        let pieces: Vec<Vec<u8>> = sizes.zip(0..).map(|(size, byte)| vec![byte; size]).collect();
        let (cork, mut read) = (Cork::new(near), Vec::new());
        let mut io = cork.clone();
        let connection = async {
            for piece in &pieces {
                io.write_all(piece).await.unwrap();
                assert!(io.0.lock().held.len() <= CORK_BYTES);
            }
            io.shutdown().await.unwrap();
        };
        tokio::try_join!(cork.drive(connection), far.read_to_end(&mut read)).unwrap();
        assert_eq!(read, pieces.concat());
    }

    #[tokio::test]
    async fn a_connection_ends_when_what_it_wrote_cannot_be_sent() {
        let cork = Cork::new(duplex(1000).0);
        let mut io = cork.clone();
        let ended = cork.drive(async move {
            io.write_all(b"lost").await.unwrap();
            pending::<()>().await;
        });
        assert_eq!(ended.await.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}
