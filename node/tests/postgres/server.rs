//! A PostgreSQL server whose failures fail the test.

use ollin_test_servers::PostgresServer;

pub(crate) struct PostgresTestServer(PostgresServer);

impl PostgresTestServer {
    pub(crate) fn start() -> Self {
        Self(PostgresServer::start().unwrap())
    }

    pub(crate) fn standby(&self) -> Self {
        Self(self.0.standby(self.0.port()).unwrap())
    }

    pub(crate) fn reconfigure(&self, files: &[(&str, &str)], setting: (&str, &str)) {
        self.0.reconfigure(files, setting).unwrap();
    }

    pub(crate) fn url(&self, role: &str) -> String {
        self.0.url(role)
    }

    /// Runs SQL statements as `role`. Returns whether they succeeded, and the output of `psql`.
    pub(crate) fn psql(&self, role: &str, statements: &str) -> (bool, String) {
        self.0.execute(role, statements).map_or_else(|refusal| (false, refusal.to_string()), |output| (true, output))
    }

    /// Runs SQL statements as `role`, asserts that they succeed, and returns the output of `psql`.
    pub(crate) fn execute(&self, role: &str, statements: &str) -> String {
        self.0.execute(role, statements).unwrap()
    }
}
