internal import Environment
internal import Platform

/// Read-only access to the stream state on this node's own disk, with the relative paths of a ``PeerDisk``.
struct StateDisk: ReadOnlyDisk {
    let directory: String

    init(nodeDirectory: String) { self.directory = "\(nodeDirectory)/streams" }

    /// Resolves a relative path, and throws if it is outside the state directory.
    func path(_ relative: String) throws(EnvironmentError) -> String {
        let parts = relative.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard relative.utf8.starts(with: "job-".utf8), !relative.utf8.contains(0),
            parts.allSatisfy({ $0.count > 2 || $0.contains { $0 != UInt8(ascii: ".") } })
        else {
            let detail = "the path is not part of a stream's state"
            throw EnvironmentError("read '\(relative)'", reason: .notPermitted, detail: detail)
        }
        return "\(self.directory)/\(relative)"
    }

    func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile { try LocalDisk().openFile(self.path(path)) }

    func list(_ directory: String) throws(EnvironmentError) -> [String] { try LocalDisk().list(self.path(directory)) }

    func refusal(_ attempt: String) -> EnvironmentError {
        EnvironmentError(attempt, reason: .notPermitted, detail: "only its job can change a stream's state")
    }
}
