//! Parses `FAULTY_DISK_FAULT`, which selects the single file operation that fails in a run.

use crate::kind::kind;

/// The way in which the selected file operation fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFaultEffect {
    /// The call does nothing and fails with this `errno`.
    Fail(i32),
    /// The call writes half of its bytes and then fails with this `errno`.
    Torn(i32),
    /// The call writes half of its bytes and returns that count, without an error.
    Short,
}

/// The fault to inject. It selects one call by path prefix, operation, kind of file and sequence number, and defines how that
/// call fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InjectedDiskFault {
    prefix: String,
    operation: String,
    kind: String,
    number: u64,
    pub(crate) effect: DiskFaultEffect,
}

impl InjectedDiskFault {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':').map(str::to_owned);
        let (prefix, operation, kind) = (parts.next()?, parts.next()?, parts.next()?);
        let number = parts.next()?.parse().ok()?;
        let effect = match parts.next()?.as_str() {
            "eio" => DiskFaultEffect::Fail(libc::EIO),
            "enospc" => DiskFaultEffect::Fail(libc::ENOSPC),
            "torn" => DiskFaultEffect::Torn(libc::EIO),
            "full" => DiskFaultEffect::Torn(libc::ENOSPC),
            "short" => DiskFaultEffect::Short,
            _ => return None,
        };
        parts.next().is_none().then_some(Self { prefix, operation, kind, number, effect })
    }

    /// Checks whether a call matches this fault's operation, kind of file and path prefix.
    pub(crate) fn matches(&self, operation: &str, path: &str) -> bool {
        self.operation == operation && self.kind == kind(path) && path.starts_with(&self.prefix)
    }

    pub(crate) fn is_at(&self, number: u64) -> bool {
        self.number == number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parsed_disk_fault_matches_only_the_specified_file_operation() {
        let fault = InjectedDiskFault::parse("data/1/:write:wal:7:full").unwrap();
        assert_eq!(fault.effect, DiskFaultEffect::Torn(libc::ENOSPC));
        assert!(fault.matches("write", "data/1/raft/000004.log") && fault.is_at(7) && !fault.is_at(8));
        for (operation, path) in [("sync", "data/1/raft/000004.log"), ("write", "data/1/raft/CURRENT"), ("write", "data/2/4.log")]
        {
            assert!(!fault.matches(operation, path));
        }
        for bad in ["", "a:b:c:x:eio", "a:b:c:1:odd", "a:b:c:1:eio:more"] {
            assert_eq!(InjectedDiskFault::parse(bad), None, "{bad:?}");
        }
    }
}
