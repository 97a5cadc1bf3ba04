/// How much memory this process could still take.
package enum AvailableMemory {
    /// Bytes that can be used without swapping or being killed: what the machine has left, or less where a control
    /// group (a container, a systemd unit) allows less.
    ///
    /// Nil where the kernel doesn't tell.
    package static func bytes() -> Int64? {
        let machine = TextFile.read("/proc/meminfo").flatMap { TextFile.kibibytes("MemAvailable", in: $0) }
        let group = self.controlGroupBytes(
            membership: TextFile.read("/proc/self/cgroup") ?? "",
            read: TextFile.read
        )
        guard let machine else { return group }
        return group.map { min($0, machine) } ?? machine
    }

    /// What the control groups of a process leave it, the tightest of them and of those around it.
    ///
    /// `membership` is the text of `/proc/self/cgroup`: lines `NUMBER:CONTROLLERS:PATH`, with 0 and no controllers for
    /// version 2.
    static func controlGroupBytes(membership: String, read: (String) -> String?) -> Int64? {
        ControlGroup.all(of: "memory", membership: membership)
            .compactMap { group in
                (group.isVersion2 ? ControlGroupFiles.version2 : .version1).left(in: group.directory, read)
            }
            .min()
    }
}

/// The files in which a version of control groups keeps its figures.
private struct ControlGroupFiles {
    let limits: [String]
    let usage: String
    let reclaimable: [String]

    static let version2 = ControlGroupFiles(
        // Beyond `high` the kernel slows processes down until they crawl; beyond `max` it ends them.
        limits: ["memory.max", "memory.high"],
        usage: "memory.current",
        reclaimable: ["inactive_file", "active_file"]
    )

    static let version1 = ControlGroupFiles(
        limits: ["memory.limit_in_bytes"],
        usage: "memory.usage_in_bytes",
        reclaimable: ["total_inactive_file", "total_active_file"]
    )

    func left(in directory: String, _ read: (String) -> String?) -> Int64? {
        // "max" isn't a number, and means that there is no limit.
        guard
            let limit = self.limits.compactMap({ read("\(directory)/\($0)").flatMap(Self.number) }).min(),
            let usage = read("\(directory)/\(self.usage)").flatMap(Self.number)
        else { return nil }
        // Cached files count as used, though the kernel drops them when somebody needs the memory.
        let statistics = read("\(directory)/memory.stat") ?? ""
        let lines = statistics.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        let cached = lines.filter { $0.count == 2 && self.reclaimable.contains($0[0]) }.compactMap { Int64($0[1]) }
        // The files are read at different moments, so the cache may seem larger than the usage.
        return max(0, limit - cached.reduce(usage) { max(0, $0 - $1) })
    }

    private static func number(_ text: String) -> Int64? {
        Int64(text.split { $0 == "\n" || $0 == " " }.first ?? "")
    }
}
