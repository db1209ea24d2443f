//! Tests of the client for Puppet Servers: tasks, downloads and errors over mutual TLS.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::path::Path;
use std::time::{Duration, Instant};

use antiphon_puppet::{Server, ServerError, TaskName, TlsFiles};
use antiphon_testkit::pki::{Authority, Subject};
use antiphon_testkit::puppet::StandIn;
use tempfile::TempDir;

/// Creates certificates for `localhost` and `client`, and a module `shop` with a task and a helper
/// file.
fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    issue(folder.path());
    for (name, text) in [
        ("modules/shop/tasks/deploy.sh", "#!/bin/sh\n"),
        ("modules/shop/tasks/deploy.json", r#"{"description": "d", "files": ["shop/files/a b"]}"#),
        ("modules/shop/files/a b", "helper"),
    ] {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    folder
}

fn issue(folder: &Path) {
    let authority = Authority::new("Puppet CA");
    std::fs::write(folder.join("ca.pem"), authority.pem()).unwrap();
    for name in ["localhost", "client"] {
        let subject = Subject::dns(name);
        std::fs::write(folder.join(format!("{name}.pem")), authority.sign(&subject)).unwrap();
        std::fs::write(folder.join(format!("{name}-key.pem")), subject.key_pem()).unwrap();
    }
}

fn tls(folder: &Path) -> TlsFiles {
    let file = |name: &str| folder.join(name);
    TlsFiles { ca: file("ca.pem"), own: Some((file("client.pem"), file("client-key.pem"))) }
}

async fn start() -> (TempDir, StandIn, Server) {
    let folder = folder();
    let stand_in = StandIn::start(folder.path(), &folder.path().join("modules")).await;
    let server = Server::new(&stand_in.url, &tls(folder.path())).unwrap();
    (folder, stand_in, server)
}

#[tokio::test]
async fn tasks_are_listed_described_and_downloaded() {
    let (_folder, stand_in, server) = start().await;
    let names = server.tasks("production").await.unwrap();
    assert_eq!(names.iter().map(TaskName::to_string).collect::<Vec<_>>(), ["shop::deploy"]);
    let task = server.task(names.first().unwrap(), "production").await.unwrap();
    assert_eq!(task.metadata.description, "d");
    let files: Vec<_> = task.files.iter().map(|file| file.filename.as_str()).collect();
    assert_eq!(files, ["deploy.sh", "shop/files/a b"]);
    let mut bytes = Vec::new();
    server.download(task.files.first().unwrap(), &mut bytes).await.unwrap();
    assert_eq!(bytes, b"#!/bin/sh\n");
    let last = stand_in.asked.lock().unwrap().last().unwrap().clone();
    assert_eq!(last, "/puppet/v3/file_content/tasks/shop/deploy.sh?environment=production");
}

#[tokio::test]
async fn file_with_special_characters_in_its_name_is_downloaded() {
    let (folder, stand_in, server) = start().await;
    let module = folder.path().join("modules/shop");
    std::fs::write(module.join("tasks/deploy.json"), r#"{"files": ["shop/files/"]}"#).unwrap();
    for name in ["100%", "a%20b", "c++", "why?", "#1", "a;b", "größe"] {
        std::fs::write(module.join("files").join(name), name).unwrap();
    }
    let task = server.task(&"shop::deploy".parse().unwrap(), "production").await.unwrap();
    assert_eq!(task.files.len(), 9);

    for file in &task.files {
        // The download compares the content with the digest of this very file.
        let result = server.download(file, &mut Vec::new()).await;
        assert!(result.is_ok(), "{}: {result:?}", file.filename);
    }

    let asked = stand_in.asked.lock().unwrap().concat();
    assert!(asked.contains("/shop/a%20b?") && asked.contains("/shop/c++?"), "{asked}");
}

#[tokio::test]
async fn bytes_that_are_not_those_that_were_asked_for_are_an_error() {
    let (folder, _stand_in, server) = start().await;
    let task = server.task(&"shop::deploy".parse().unwrap(), "production").await.unwrap();
    std::fs::write(folder.path().join("modules/shop/tasks/deploy.sh"), "#!/bin/no\n").unwrap();
    let error = server.download(task.files.first().unwrap(), &mut Vec::new()).await.unwrap_err();
    assert!(error.to_string().ends_with("the server has another version of deploy.sh"), "{error}");
}

#[tokio::test]
async fn the_path_of_a_file_cannot_lead_to_another_server() {
    let (_folder, _stand_in, server) = start().await;
    let task = server.task(&"shop::deploy".parse().unwrap(), "production").await.unwrap();
    let mut file = task.files.first().unwrap().clone();
    file.uri.path = "@127.0.0.1/deploy.sh".to_owned();
    let error = server.download(&file, &mut Vec::new()).await.unwrap_err();
    assert!(error.to_string().ends_with("the path must begin with /"), "{error}");
}

#[tokio::test]
async fn refusals_give_the_server_s_own_reason() {
    let (_folder, _stand_in, server) = start().await;
    let error = server.tasks("testing").await.unwrap_err();
    assert!(matches!(&error, ServerError::Refused { status: 404, .. }), "{error}");
    assert!(error.to_string().ends_with("404: Could not find environment 'testing'"), "{error}");
}

#[tokio::test]
async fn a_busy_server_is_asked_again_after_the_time_that_it_names() {
    let (_folder, stand_in, server) = start().await;
    // The last one is the first to be sent.
    stand_in
        .busy
        .lock()
        .unwrap()
        .extend(["Thu, 01 Jan 1970 00:00:00 GMT".to_owned(), "0".to_owned()]);
    let began = Instant::now();
    assert_eq!(server.tasks("production").await.unwrap().len(), 1);
    assert!(began.elapsed() >= Duration::from_secs(2), "there is a pause before each request");
    assert_eq!(stand_in.asked.lock().unwrap().len(), 3);
}

#[tokio::test]
async fn a_server_that_is_busy_for_too_long_is_not_asked_again() {
    let (_folder, stand_in, server) = start().await;
    stand_in.busy.lock().unwrap().push("600".to_owned());
    let error = server.tasks("production").await.unwrap_err().to_string();
    assert!(error.contains("wants to be asked again in 600 s: xx"), "{error}");
    assert!(error.len() < 1000, "only the beginning of the reason is read");
    stand_in.busy.lock().unwrap().push("5".to_owned());
    let hasty = server.with_patience(Duration::from_secs(4));
    assert!(hasty.tasks("production").await.is_err());
    assert_eq!(stand_in.asked.lock().unwrap().len(), 2);
}

#[tokio::test]
async fn whoever_has_no_certificate_of_the_ca_is_told_so() {
    let (folder, stand_in, _server) = start().await;
    let without = TlsFiles { own: None, ..tls(folder.path()) };
    let server = Server::new(&stand_in.url, &without).unwrap();
    let error = server.tasks("production").await.unwrap_err().to_string();
    assert!(error.contains("request to Puppet Server "), "{error}");
    assert!(error.to_lowercase().contains("certificate"), "{error}");
}

#[test]
fn addresses_that_are_none_are_named() {
    let folder = folder();
    for bad in ["puppet", "http://puppet:8140", "https://puppet:8140/v3", ""] {
        let error = Server::new(bad, &tls(folder.path())).unwrap_err();
        assert!(matches!(error, ServerError::Url { .. }), "{bad}: {error}");
    }
}
