internal import ConnectorKit

/// The mounts of a process, from which nodes conclude whether they use the same directory.
///
/// Source: proc_pid_mountinfo(5).
struct MountTable {
    private struct Mount {
        let device: String

        /// The directory of the file system that is mounted at `point`.
        let root: [String]
        let point: [String]
        let type: String
        let source: String

        var storage: DirectoryProbe.Storage {
            MountTable.networkTypes.contains(self.type)
                ? .network : MountTable.localTypes.contains(self.type) ? .local : .unknown
        }
    }

    private static let networkTypes: Set<String> = ["nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "fuse.glusterfs"]
    private static let localTypes: Set<String> = ["ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "tmpfs", "overlay"]

    private let mounts: [Mount]

    /// A name of the running kernel, within which the numbers of devices are unique.
    private let machine: String

    init(_ text: String, machine: String) {
        self.machine = machine
        self.mounts = text.split(separator: "\n").compactMap { line -> Mount? in
            let fields: [String] = line.split(separator: " ").map { String($0) }
            guard let dash = fields.firstIndex(of: "-"), dash > 4, dash + 2 < fields.count else { return nil }
            return Mount(
                device: fields[2],
                root: Self.names(in: fields[3]),
                point: Self.names(in: fields[4]),
                type: fields[dash + 1],
                source: fields[dash + 2]
            )
        }
    }

    /// Splits a path, and escapes its spaces as the table does.
    private static func names(in path: String) -> [String] {
        path.split(separator: "/").map {
            $0.split(separator: " ", omittingEmptySubsequences: false).joined(separator: "\\040")
        }
    }

    /// Identifies a directory by its file system, its path within that, and the mounts below it.
    ///
    /// `path` is absolute, and has no symbolic links.
    func identify(_ path: String) -> (name: String, storage: DirectoryProbe.Storage) {
        let names = Self.names(in: path)
        // A later mount hides an earlier one at the same point.
        let above = self.mounts.reversed().filter { names.starts(with: $0.point) }
        guard let mount = above.max(by: { $0.point.count < $1.point.count }) else {
            return ("\(self.machine) \(path)", .unknown)
        }
        let below = self.mounts.filter { $0.point.count > names.count && $0.point.starts(with: names) }
        let parts: [String] = ([mount] + below).map { mount in
            let system = mount.storage == .network ? mount.source : "\(self.machine) \(mount.device)"
            return ([system] + mount.root + names.dropFirst(mount.point.count)).joined(separator: "/")
        }
        let storage = ([mount] + below).map(\.storage).min { $0.rawValue < $1.rawValue } ?? .unknown
        return (parts.sorted().joined(separator: "\n"), storage)
    }
}
