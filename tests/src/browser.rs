//! A headless Chromium, driven through chromedriver (WebDriver over HTTP).

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::child::{Child, ProcessSpec};
use crate::port;
use crate::wait::until;

/// The time allowed for chromedriver and the browser to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A headless browser window with one page. The browser exits when the test harness does.
#[derive(Debug)]
pub struct Browser {
    driver: Child,
    session: String,
    client: reqwest::Client,
}

impl Browser {
    /// Starts chromedriver and Chromium, with the browser profile and the log in `directory`.
    ///
    /// # Errors
    /// When either program is not installed (Debian: `chromium`, `chromium-driver`) or fails to start.
    pub async fn start(directory: &Path) -> Result<Self> {
        let port = port::free(1)?.remove(0);
        let recipe = ProcessSpec {
            name: "chromedriver".into(),
            program: find_program("chromedriver")?,
            arguments: vec![format!("--port={port}").into()],
            environment: BTreeMap::new(),
            log: directory.join("chromedriver.log"),
        };
        let driver = Child::start(recipe)?;
        let client = reqwest::Client::builder().timeout(START_TIMEOUT).no_proxy().build().context("HTTP client")?;
        let url = format!("http://127.0.0.1:{port}");
        let ready = || async { client.get(format!("{url}/status")).send().await.ok() };
        until("chromedriver", START_TIMEOUT, ready).await.with_context(|| driver.tail(5))?;
        let wanted = capabilities(&find_program("chromium")?, &directory.join("chromium"));
        let made: Value =
            send_command(client.post(format!("{url}/session")).json(&wanted)).await.with_context(|| driver.tail(5))?;
        let id = made.get("sessionId").and_then(Value::as_str).context("chromedriver named no session")?;
        Ok(Self { session: format!("{url}/session/{id}"), driver, client })
    }

    /// Opens `url` and waits until it is loaded.
    ///
    /// # Errors
    /// When it cannot be loaded.
    pub async fn open(&self, url: &str) -> Result<()> {
        let _: Value = self.post("url", &json!({ "url": url })).await?;
        Ok(())
    }

    /// Runs `script` in the page as the body of a JavaScript function, and deserialises its return value.
    ///
    /// # Errors
    /// When the script throws, or its value does not deserialise as `T`.
    pub async fn run<T: DeserializeOwned>(&self, script: &str) -> Result<T> {
        self.post("execute/sync", &json!({ "script": script, "args": [] })).await.with_context(|| script.to_owned())
    }

    /// Returns the page's console messages since the last call, including the browser's reports of what it blocked.
    ///
    /// # Errors
    /// When the browser is gone.
    pub async fn console(&self) -> Result<Vec<String>> {
        let lines: Vec<Value> = self.post("se/log", &json!({ "type": "browser" })).await?;
        Ok(lines.iter().map(|line| line["message"].as_str().unwrap_or_default().to_owned()).collect())
    }

    /// Returns a screenshot of the window as a PNG image.
    ///
    /// # Errors
    /// When the browser is gone.
    pub async fn screenshot(&self) -> Result<Vec<u8>> {
        let text: String = send_command(self.client.get(format!("{}/screenshot", self.session))).await?;
        BASE64_STANDARD.decode(text).context("the screenshot")
    }

    /// Stops the browser and chromedriver.
    ///
    /// # Errors
    /// When the driver cannot be ended.
    pub async fn stop(mut self) -> Result<()> {
        let _: Value = send_command(self.client.delete(&self.session)).await?;
        self.driver.terminate(Duration::from_secs(5)).await?;
        Ok(())
    }

    async fn post<T: DeserializeOwned>(&self, command: &str, body: &Value) -> Result<T> {
        send_command(self.client.post(format!("{}/{command}", self.session)).json(body)).await
    }
}

/// Sends a WebDriver request and returns the `value` field of the response. A WebDriver error becomes an `Err` with its message.
async fn send_command<T: DeserializeOwned>(request: reqwest::RequestBuilder) -> Result<T> {
    let mut body: Value = request.send().await.context("chromedriver")?.json().await.context("chromedriver")?;
    let value = body.get_mut("value").map(Value::take).unwrap_or_default();
    if let Some(error) = value.get("error").and_then(Value::as_str) {
        anyhow::bail!("{error}: {}", value["message"].as_str().unwrap_or_default().lines().next().unwrap_or_default());
    }
    serde_json::from_value(value).context("chromedriver's answer")
}

/// Returns the WebDriver capabilities for a headless Chromium. The sandbox is off because it does not work for root. Chromium is
/// controlled through a pipe, so it exits when chromedriver does.
fn capabilities(chromium: &Path, profile: &Path) -> Value {
    let arguments = [
        "--headless=new",
        "--no-sandbox",
        "--remote-debugging-pipe",
        "--disable-gpu",
        "--disable-dev-shm-usage",
        "--no-first-run",
        "--window-size=1000,1500",
        &format!("--user-data-dir={}", profile.display()),
    ];
    json!({ "capabilities": { "alwaysMatch": {
        "browserName": "chrome",
        "goog:chromeOptions": { "binary": chromium, "args": arguments },
        "goog:loggingPrefs": { "browser": "ALL" },
    } } })
}

fn find_program(program: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|directory| directory.join(program)).find(|file| file.is_file());
    found.with_context(|| format!("{program} is not on PATH: install Debian's chromium and chromium-driver"))
}
