//! Compares the answer to every pair of method and path, with and without a key, with a recorded table.

use std::collections::BTreeMap;

use super::*;

const PATHS: [&str; 17] = [
    "/",
    "/status",
    "/ready",
    "/metrics",
    "/metrics/attesters",
    "/cluster",
    "/cluster/status",
    "/cluster/health",
    "/cluster/attesters",
    "/cluster/create",
    "/cluster/leadership",
    "/cluster/members",
    "/cluster/upgrade",
    "/duties",
    "/nodes/drain",
    "/nodes",
    "/Status",
];
/// The methods, each with its further headers.
const REQUESTS: [(&str, &str); 9] = [
    ("GET", ""),
    ("HEAD", ""),
    ("POST", ""),
    ("PUT", ""),
    ("PATCH", ""),
    ("DELETE", ""),
    ("OPTIONS", ""),
    ("OPTIONS", "access-control-request-method: POST\r\n"),
    ("TRACE", ""),
];

/// Returns the status code, and the headers that routing decides.
fn outline(response: &RawHttpResponse) -> String {
    let marks = [("access-control-allow-origin", "cors"), ("x-aztec-l1chainid", "version"), ("cache-control", "uncached")];
    let present = marks.into_iter().filter(|(header, _)| response.header(header).is_some()).map(|(_, mark)| format!(" {mark}"));
    let allow = response.header("allow").map(|methods| format!(" allow={}", methods.replace(' ', "")));
    format!("{}{}", response.status, String::from_iter(present.chain(allow)))
}

/// Returns a line for each group of paths that answer a method in the same way.
async fn table_of(server: &RpcTestServer, reader: &str, key: &str) -> String {
    let mut table = String::new();
    for (method, headers) in REQUESTS {
        let mut paths = BTreeMap::<String, String>::new();
        for path in PATHS.into_iter().flat_map(|path| [path.to_owned(), format!("{path}/")]) {
            let response = server.send(&format!("{method} {path}"), &format!("{key}{headers}"), b"").await;
            paths.entry(outline(&response)).or_default().extend([" ", path.as_str()]);
        }
        let method = if headers.is_empty() { method } else { "preflight" };
        table.extend(paths.iter().map(|(outline, paths)| format!("{reader} | {method} | {outline} |{paths}\n")));
    }
    table
}

#[tokio::test]
async fn every_pair_of_method_and_path_gets_its_recorded_answer() {
    let (admin, _) = RpcTestServer::admin(AdminKeySource::Given(KeyHash::of("admin"))).await;
    let keys = ReaderKeys { metrics: Some(KeyHash::of("metrics")), admin: Some(KeyHash::of("admin")) };
    let public = RpcTestServer::with_keys(views(Limits::default()), keys).await;
    let mut table = String::new();
    for (port, server) in [("public", &public), ("admin", &admin)] {
        table += &table_of(server, &format!("{port} port, no key"), "").await;
        for key in ["metrics", "admin"] {
            table += &table_of(server, &format!("{port} port, {key} key"), &format!("x-api-key: {key}\r\n")).await;
        }
    }
    assert!(table == include_str!("routes.txt"), "the answers are now:\n{table}");
}
