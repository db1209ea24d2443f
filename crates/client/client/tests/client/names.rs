//! Names that nodes choose, in output for other programs.

use crate::nodes::among;
use crate::support::{good, run};

#[tokio::test(start_paused = true)]
async fn lists_of_names_contain_only_host_names() {
    let names = ["-oProxyCommand=x", "$(id)", "a;b", "ssh://db1", "/etc/passwd", "web[12]"];
    let mut nodes = names.map(|name| (name, good as _)).to_vec();
    nodes.push(("n1.example.net", good as _));
    let (mut client, _) = among(&nodes).await;

    for line in ["find", "ping --names", "req rpcutil ping --senders"] {
        let ended = run(&mut client, line).await;

        assert_eq!((ended.code(), &*ended.out), (2, "n1.example.net\n"), "{line}");
        for name in names {
            let warning = format!("warning: left out {name:?}, which is not a host name\n");
            assert!(ended.err.contains(&warning), "{line}: {}", ended.err);
        }
    }
}
