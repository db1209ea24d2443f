//! A signing service that answers as Choria's AAA service does, from some distance.

use std::{fs, path::PathBuf, sync::Arc, time::Duration};

use antiphon_identity::v1::SigningKey;
use antiphon_tests::Fabric;
use antiphon_wire::NewSecureRequest;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::sleep,
};

/// The time that a signature takes, besides the processor's work.
const DELAY: Duration = Duration::from_millis(20);

/// Starts the service. Returns the configuration of a client in `eu` that uses it.
pub(crate) async fn start(fabric: &Fabric) -> PathBuf {
    let user = fabric.lab.manifest().client;
    let key = SigningKey::from_file(&user.key).expect("an RSA key");
    let signer = Arc::new((key, fs::read_to_string(&user.certificate).expect("a certificate")));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/choria/v1/sign", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let signer = Arc::clone(&signer);
            tokio::spawn(async move { sign(stream, &signer.0, &signer.1).await });
        }
    });
    let config = json!({
        "collectives": ["mcollective"],
        "broker": { "servers": fabric.lab.region("eu").expect("a region").broker().urls() },
        "security": {
            "v1": { "certificate": user.certificate, "key": user.key, "ca": user.ca },
            "remote": { "url": url, "token": user.token },
        },
    });
    let file = fabric.folder().join("client.toml");
    fs::write(&file, toml::to_string(&config).expect("TOML")).expect("the folder can be written");
    file
}

/// Answers one HTTP request.
async fn sign(mut stream: TcpStream, key: &SigningKey, pubcert: &str) {
    let mut received = Vec::new();
    let asked: Value = loop {
        assert_ne!(stream.read_buf(&mut received).await.expect("a request"), 0);
        let body = memchr::memmem::find(&received, b"\r\n\r\n").map(|end| &received[end..]);
        if let Some(asked) = body.and_then(|body| serde_json::from_slice(body).ok()) {
            break asked;
        }
    };
    let request = &STANDARD.decode(asked["request"].as_str().expect("a request")).expect("base64");
    let signature = &key.sign(request).expect("an RSA key signs");
    let secure = NewSecureRequest::X509 { request, signature, pubcert }.encode().expect("UTF-8");
    sleep(DELAY).await;
    let body = json!({ "secure_request": STANDARD.encode(secure) }).to_string();
    let answer = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(answer.as_bytes()).await.expect("the client waits");
}
