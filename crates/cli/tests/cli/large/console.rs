//! The pages of the console for a large fabric.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    process::{Child, Command, Stdio},
    time::Duration,
};

use super::fabric::Star;

/// A running console, which ends when this value is dropped.
struct Console(Child);

impl Drop for Console {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).unwrap();
    }
}

/// Returns the whole response to a request.
fn get(host: &str, path: &str, cookie: &str) -> String {
    let mut stream = TcpStream::connect(host).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let request = format!(
        "GET {path} HTTP/1.1\r\nhost: {host}\r\ncookie: {cookie}\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn pages_count_healthy_regions_and_show_the_chosen_one() {
    let file = Star::new(100, 2).file();
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(["console", "--no-open", "--archive"]).arg(file.path());
    let mut console = Console(command.stdout(Stdio::piped()).spawn().unwrap());
    let address = BufReader::new(console.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let (host, query) = address.strip_prefix("http://").unwrap().split_once('/').unwrap();
    let first = get(host, &format!("/{query}"), "");
    let cookie = first.lines().find_map(|line| line.strip_prefix("set-cookie: ")).unwrap();
    let page = |path| get(host, path, cookie.split(';').next().unwrap());
    let boxes = |page: &str| page.matches("<g class=\"region\">").count();

    let fabric = page("/");
    assert_eq!(boxes(&fabric), 4, "the hub, two lost sites and the rest");
    assert!(fabric.contains("98 healthy regions") && fabric.contains("/?region=s0050"));
    assert_eq!(boxes(&page("/?region=s0050")), 5);
    assert!(page("/?region=hub").contains("98 regions: all links up"));
    assert!(page("/?gateway=hub-1").contains("197 other links"));
    assert!(!page("/messages").contains("<td"), "no matrix");
    assert!(page("/health").contains("186 more that expire later"));
}
