//! Sends the three requests to Kubernetes that an update needs, with the service account of this pod.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use reqwest::{Certificate, Client, Method};
use serde_json::{Value, json};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The name of the replica's container in the chart's pods.
const CONTAINER: &str = "ollin";
/// The seconds that the deletion of a pod may take if its replica has nothing to hand over.
const SHORT_GRACE_PERIOD_S: u32 = 5;

pub(super) struct KubernetesApi {
    http: Client,
    server: SocketAddr,
    namespace: String,
}

/// A pod as the API server has returned it.
pub(super) struct Pod(Value);

impl KubernetesApi {
    pub(super) fn of_this_pod() -> Result<Self> {
        let variable = |name| std::env::var(name).with_context(|| format!("{name} is not set: this command runs only in a pod"));
        let server =
            SocketAddr::new(variable("KUBERNETES_SERVICE_HOST")?.parse()?, variable("KUBERNETES_SERVICE_PORT")?.parse()?);
        let authorities = Certificate::from_pem_bundle(account_file("ca.crt")?.as_bytes())?;
        let http = ollin_http::direct_client().tls_certs_only(authorities).timeout(REQUEST_TIMEOUT).build()?;
        Ok(Self { http, server, namespace: account_file("namespace")? })
    }

    /// Returns the number of a StatefulSet's pods, and the revision that they should have.
    pub(super) async fn stateful_set(&self, name: &str) -> Result<(u64, String)> {
        let set = self.send(Method::GET, ("apis/apps/v1", &format!("statefulsets/{name}")), None).await?;
        let is_current = set["status"]["observedGeneration"] == set["metadata"]["generation"];
        let revision = set["status"]["updateRevision"].as_str().filter(|_| is_current).map(str::to_owned);
        set["spec"]["replicas"].as_u64().zip(revision).context("Kubernetes has not taken up the new StatefulSet")
    }

    pub(super) async fn pod(&self, name: &str) -> Result<Pod> {
        self.send(Method::GET, ("api/v1", &format!("pods/{name}")), None).await.map(Pod)
    }

    /// Deletes a pod, unless another of that name has taken its place.
    pub(super) async fn delete_pod(&self, name: &str, uid: &str, has_work: bool) -> Result<()> {
        let options =
            json!({ "preconditions": { "uid": uid }, "gracePeriodSeconds": (!has_work).then_some(SHORT_GRACE_PERIOD_S) });
        self.send(Method::DELETE, ("api/v1", &format!("pods/{name}")), Some(options)).await.map(drop)
    }

    async fn send(&self, method: Method, (group, resource): (&str, &str), body: Option<Value>) -> Result<Value> {
        let url = format!("https://{}/{group}/namespaces/{}/{resource}", self.server, self.namespace);
        // Kubernetes replaces the token from time to time.
        let request = self.http.request(method, url).bearer_auth(account_file("token")?);
        let response =
            body.iter().fold(request, reqwest::RequestBuilder::json).send().await.context("Kubernetes does not answer")?;
        let status = response.status();
        let answer: Value = response.json().await.with_context(|| format!("Kubernetes answers {status} for {resource}"))?;
        ensure!(status.is_success(), "Kubernetes says: {}", answer["message"].as_str().unwrap_or(status.as_str()));
        Ok(answer)
    }
}

impl Pod {
    pub(super) fn uid(&self) -> String {
        self.0["metadata"]["uid"].as_str().unwrap_or_default().to_owned()
    }

    /// Checks whether the pod has another revision, and is not being deleted yet.
    pub(super) fn is_outdated(&self, revision: &str) -> bool {
        !self.is_being_deleted() && self.0["metadata"]["labels"]["controller-revision-hash"] != revision
    }

    pub(super) fn port_names(&self) -> BTreeSet<String> {
        let ports = replica_among(&self.0["spec"]["containers"])["ports"].as_array().into_iter().flatten();
        ports.filter_map(|port| Some(port["name"].as_str()?.to_owned())).collect()
    }

    /// Returns the address of the running replica, or what its container does instead.
    pub(super) fn address(&self) -> Result<IpAddr, String> {
        if self.is_being_deleted() {
            return Err("it is being deleted".to_owned());
        }
        let status = &self.0["status"];
        let state = &replica_among(&status["containerStatuses"])["state"];
        let address = status["podIP"].as_str().and_then(|address| address.parse().ok()).filter(|_| state["running"].is_object());
        let mut reasons = [&state["waiting"]["reason"], &state["terminated"]["reason"], &status["phase"]].into_iter();
        address.ok_or_else(|| format!("its state is {}", reasons.find_map(Value::as_str).unwrap_or("unknown")))
    }

    /// Checks whether the replica's container has never started, or is held back because it keeps ending.
    pub(super) fn is_stuck(&self) -> bool {
        let state = &replica_among(&self.0["status"]["containerStatuses"])["state"];
        self.0["status"]["phase"] == "Pending" || state["waiting"]["reason"] == "CrashLoopBackOff"
    }

    fn is_being_deleted(&self) -> bool {
        self.0["metadata"]["deletionTimestamp"].is_string()
    }
}

fn replica_among(containers: &Value) -> &Value {
    containers.as_array().into_iter().flatten().find(|container| container["name"] == CONTAINER).unwrap_or(&Value::Null)
}

fn account_file(name: &str) -> Result<String> {
    let path = Path::new(SERVICE_ACCOUNT).join(name);
    ollin_text::read(&path, ollin_text::limit::CERTIFICATE).with_context(|| format!("{} cannot be read", path.display()))
}
