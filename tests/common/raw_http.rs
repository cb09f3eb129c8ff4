//! An HTTP connection for tests that need to know which bytes a node has, and on which connection.

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::process::{NodeProcess, PATIENCE};

pub const LIVEZ: &str = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";

/// Waits until a node serves HTTP, and returns its host and port.
pub async fn http_address(node: &NodeProcess) -> String {
    let served = node.logged("HTTP is served at").await;
    served["message"].as_str().unwrap().rsplit('/').next().unwrap().to_owned()
}

/// Returns the text of a POST request.
pub fn post(path: &str, body: &Value) -> String {
    let body = body.to_string();
    let head = format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n");
    format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())
}

pub struct RawHttp(BufReader<TcpStream>);

impl RawHttp {
    pub async fn connect(address: &str) -> Self {
        let socket = TcpStream::connect(address).await.unwrap();
        socket.set_nodelay(true).unwrap();
        Self(BufReader::new(socket))
    }

    pub fn socket(&self) -> &TcpStream {
        self.0.get_ref()
    }

    pub async fn send(&mut self, request: &str) {
        self.0.write_all(request.as_bytes()).await.unwrap();
    }

    /// Returns the status of the next response, and its body, which is `null` unless it is JSON.
    pub async fn response(&mut self) -> (u16, Value) {
        timeout(PATIENCE, self.read_response()).await.expect("the node responds")
    }

    pub async fn ask(&mut self, request: &str) -> (u16, Value) {
        self.send(request).await;
        self.response().await
    }

    async fn read_response(&mut self) -> (u16, Value) {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(self.0.read_line(&mut head).await.unwrap(), 0, "the connection is closed after {head:?}");
        }
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).unwrap_or("0");

        let mut body = vec![0; length.parse().unwrap()];
        self.0.read_exact(&mut body).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }
}
