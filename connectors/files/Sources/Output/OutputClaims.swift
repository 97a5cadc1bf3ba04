private import Locks

/// A registry of the output directories that sinks in this process are writing or have written.
///
/// It lets error messages distinguish these directories from the output of other runs. It is used only for error
/// messages; writers rely on locks for mutual exclusion.
enum OutputClaims {
    /// The maximum number of directories that are tracked.
    ///
    /// It exceeds the number of jobs that a program may have.
    static let countLimit = 65_536

    /// The claim counts, keyed by canonical path, because inode numbers are reused after a directory is removed.
    private static let counts = Mutex<[String: Int]>([:])

    /// Records that a sink intends to write to a directory.
    ///
    /// Returns a token for the other functions, or nil if the directory cannot be tracked.
    static func claim(_ path: String) -> String? {
        guard let path = OutputDirectory.realPath(path) else { return nil }
        return self.counts.withLock { counts in
            guard counts[path] != nil || counts.count < self.countLimit else { return nil }
            counts[path, default: 0] += 1
            return path
        }
    }

    /// Releases the directory claim of a sink that wrote no output.
    static func release(_ claim: String?) {
        guard let claim else { return }
        self.counts.withLock { counts in
            let left = (counts[claim] ?? 0) - 1
            counts[claim] = left > 0 ? left : nil
        }
    }

    /// Returns whether another sink has claimed the same directory.
    static func hasOthers(_ claim: String?) -> Bool {
        guard let claim else { return false }
        return self.counts.withLock { $0[claim] ?? 0 } > 1
    }
}
