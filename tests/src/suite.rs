//! The properties that decide when a system test runs, what may run beside it, and what is installed for it.

/// The set of tests that one command runs. Each system test belongs to exactly one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestSuite {
    /// The tests of a plain `tests/run`.
    Quick,
    /// The tests of `tests/run --ci`.
    Ci,
    /// The tests of `tests/run --suite clusters`.
    Clusters,
    /// The tests of `tests/run --suite release`.
    Release,
    /// The tests that run only in `tests/soak`, or by name.
    Soak,
}

/// The share of a machine with two processors that a test takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestWeight {
    /// The test takes only the processor time that the clusters leave.
    Background,
    /// The test takes a third, as a cluster of three replicas does.
    Light,
    /// The test takes a third for many minutes. It starts before the light tests, so that the suite does not wait for it at the end.
    Long,
    /// The test takes two thirds, as a cluster with an official node does.
    Heavy,
    /// The test keeps both processors busy, or has time limits that a second cluster would break.
    Alone,
}

/// Something that `tests/needs` installs or builds for a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    Browser,
    /// The development L1. Every scenario gets it without naming it.
    DevelopmentL1,
    Docker,
    Faketime,
    Iptables,
    HaProxy,
    Helm,
    Kubernetes,
    LintTools,
    Namespaces,
    OfficialNode,
    OpenSsl,
    Postgres,
    Prometheus,
    SoftHsm,
    /// The compiled unit tests.
    UnitTests,
    FirstRelease,
    SecondRelease,
    ThirdRelease,
    FourthRelease,
    /// The release of Ollin from which operators upgrade to this one.
    PreviousRelease,
}
