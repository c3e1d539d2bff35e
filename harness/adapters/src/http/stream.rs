//! The bytes of a connection, with or without TLS.

use std::fmt::Debug;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::rt::ReadBufCursor;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::Tls;

/// Maximum length of [`Stream::first_bytes`], which is enough for a status line.
const MAX_FIRST_BYTES: usize = 256;

trait Transport: AsyncRead + AsyncWrite + Debug + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync> Transport for T {}

/// Adapts a transport to the I/O traits of `hyper`.
#[derive(Debug)]
pub(super) struct Stream {
    transport: Pin<Box<dyn Transport>>,
    /// The beginning of what the server has sent, since hyper does not return bytes that it cannot parse.
    pub(super) first_bytes: Vec<u8>,
}

impl Stream {
    pub(super) async fn open(socket: Arc<TcpStream>, tls: Option<&Tls>) -> io::Result<Stream> {
        let transport: Pin<Box<dyn Transport>> = match tls {
            Some(tls) => Box::pin(Box::pin(tls.connect(Socket(socket))).await?),
            None => Box::pin(Socket(socket)),
        };
        Ok(Stream { transport, first_bytes: Vec::new() })
    }
}

impl hyper::rt::Read for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        let mut chunk = [0; 8 * 1024];
        let room = buffer.remaining().min(chunk.len());
        let mut chunk = ReadBuf::new(&mut chunk[..room]);
        match ready!(self.transport.as_mut().poll_read(cx, &mut chunk)) {
            // Many servers close a connection without a TLS shutdown. That is safe to accept here, since the
            // HTTP layer detects incomplete replies.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            Err(error) => Poll::Ready(Err(error)),
            Ok(()) => {
                let wanted = MAX_FIRST_BYTES - self.first_bytes.len();
                self.first_bytes.extend(chunk.filled().iter().take(wanted));
                buffer.put_slice(chunk.filled());
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl hyper::rt::Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.transport.as_mut().poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.transport.as_mut().poll_flush(cx)
    }

    /// The socket is closed when the connection is dropped.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// A socket with shared ownership, since the connection pool also uses it to check an idle connection.
#[derive(Debug)]
struct Socket(Arc<TcpStream>);

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            ready!(self.0.poll_read_ready(cx))?;
            match self.0.try_read(buffer.initialize_unfilled()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result.map(|count| buffer.advance(count))),
            }
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.0.poll_write_ready(cx))?;
            match self.0.try_write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return Poll::Ready(result),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
