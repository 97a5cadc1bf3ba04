internal import Glibc
internal import Synchronization

/// The paths that user programs must not access although their process can, such as a node's keys and logs.
///
/// A node sets the paths, and its workers inherit them through an environment variable. Other processes guard no paths.
package enum GuardedPaths {
    private static let variable = "WEIR_GUARDED_PATHS"
    private static let paths = Mutex(Self.inherited)

    private static var inherited: [String] {
        guard let text = unsafe getenv(self.variable) else { return [] }
        return unsafe String(cString: text).split(separator: "\n").map { String($0) }
    }

    /// Guards files and directories, which need not exist yet, in this process and in the processes that it starts
    /// afterwards.
    ///
    /// Call this before starting any threads, because they may read the environment.
    package static func add(_ added: [String]) {
        self.paths.withLock { paths in
            paths += added.map { Self.resolved($0) }
            _ = unsafe setenv(Self.variable, paths.joined(separator: "\n"), 1)
        }
    }

    /// Returns whether a path resolves to a guarded path or to something inside one, after following symbolic links.
    package static func include(_ path: String) -> Bool {
        let paths = self.paths.withLock { $0 }
        guard !paths.isEmpty else { return false }
        let path = self.resolved(path)
        return paths.contains { path == $0 || path.hasPrefix($0 + "/") }
    }

    /// Returns the path with symbolic links, `.` and `..` resolved in the part of it that exists.
    private static func resolved(_ path: String) -> String {
        if let real = PathCalls.real(path.isEmpty ? "." : path) { return real }
        guard let slash = path.lastIndex(of: "/") else { return self.resolved("") + "/" + path }
        let parent = slash == path.startIndex ? "/" : self.resolved(String(path[..<slash]))
        return (parent == "/" ? "" : parent) + path[slash...]
    }
}
