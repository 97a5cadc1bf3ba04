internal import SimulationSwitch

/// The amount of memory that this process could still allocate.
package enum AvailableMemory {
    /// Returns the number of bytes that can be used without swapping or being killed, or nil if the kernel does not
    /// report it.
    ///
    /// This is the machine's available memory, or less if a control group (a container or a systemd unit) sets a lower
    /// limit.
    package static func bytes() -> Int64? {
        let machine = TextFile.read("/proc/meminfo").flatMap { TextFile.kibibytes("MemAvailable", in: $0) }
        let group = self.controlGroupBytes(
            membership: TextFile.read("/proc/self/cgroup") ?? "",
            read: TextFile.read
        )
        guard let machine else { return group }
        return group.map { min($0, machine) } ?? machine
    }

    /// The variable through which the child processes of a node learn its budget.
    private static let budgetVariable = "WEIR_MEMORY_BUDGET"

    /// The amount that is assumed if the kernel reports none.
    private static let fallbackBytes: Int64 = 2 << 30

    /// The budget of the node to which this process belongs, or else the memory that was available at first use.
    package static var budgetBytes: Int64 { self.budget.value }

    private static let budget = ProcessLocal {
        ProcessEnvironment.value(Self.budgetVariable).flatMap { Int64($0) } ?? Self.bytes() ?? Self.fallbackBytes
    }

    /// The default memory limit of a job on one machine.
    package static var jobBytes: Int64 { max(self.budgetBytes / 2, 64 << 20) }

    /// Sets the budget of a node and its child processes, by default to its control group's limit or the available memory.
    ///
    /// Call this before starting any threads, because they may read the environment.
    package static func setBudget(_ byteCount: Int64?) {
        let total = TextFile.read("/proc/meminfo").flatMap { TextFile.kibibytes("MemTotal", in: $0) } ?? .max
        let limit = self.controlGroupLimit(membership: TextFile.read("/proc/self/cgroup") ?? "", read: TextFile.read)
        let budget = byteCount ?? limit.flatMap { $0 < total ? $0 : nil } ?? self.bytes() ?? self.fallbackBytes
        ProcessEnvironment.set(self.budgetVariable, to: String(budget))
    }

    /// Returns the lowest limit among a process's control groups and their ancestors.
    static func controlGroupLimit(membership: String, read: (String) -> String?) -> Int64? {
        ControlGroup.all(of: "memory", membership: membership)
            .compactMap { ($0.isVersion2 ? ControlGroupFiles.version2 : .version1).limit(of: $0.directory, read) }
            .min()
    }

    /// Returns the memory left under the lowest limit among a process's control groups and their ancestors.
    ///
    /// `membership` is the contents of `/proc/self/cgroup`, with lines of the form `NUMBER:CONTROLLERS:PATH`. Version 2
    /// has the number 0 and no controllers.
    static func controlGroupBytes(membership: String, read: (String) -> String?) -> Int64? {
        ControlGroup.all(of: "memory", membership: membership)
            .compactMap { group in
                (group.isVersion2 ? ControlGroupFiles.version2 : .version1).left(in: group.directory, read)
            }
            .min()
    }
}

/// The names of the memory limit and usage files for one version of control groups.
private struct ControlGroupFiles {
    let limits: [String]
    let usage: String
    let reclaimable: [String]

    static let version2 = ControlGroupFiles(
        // The kernel throttles processes severely above `high`, and kills them above `max`.
        limits: ["memory.max", "memory.high"],
        usage: "memory.current",
        reclaimable: ["inactive_file", "active_file"]
    )

    static let version1 = ControlGroupFiles(
        limits: ["memory.limit_in_bytes"],
        usage: "memory.usage_in_bytes",
        reclaimable: ["total_inactive_file", "total_active_file"]
    )

    func limit(of directory: String, _ read: (String) -> String?) -> Int64? {
        // "max" isn't a number, and means that there is no limit.
        let own = self.limits.compactMap { read("\(directory)/\($0)").flatMap(Self.number) }
        // A container cannot see the groups above its own, but version 1 reports the lowest of their limits.
        return (own + Self.statistics(["hierarchical_memory_limit"], in: directory, read)).min()
    }

    private static func statistics(_ names: [String], in directory: String, _ read: (String) -> String?) -> [Int64] {
        let lines = (read("\(directory)/memory.stat") ?? "").split(separator: "\n").map { $0.split(separator: " ") }
        return lines.filter { $0.count == 2 && names.contains(String($0[0])) }.compactMap { Int64($0[1]) }
    }

    func left(in directory: String, _ read: (String) -> String?) -> Int64? {
        guard let limit = self.limit(of: directory, read),
            let usage = read("\(directory)/\(self.usage)").flatMap(Self.number)
        else { return nil }
        // The usage includes cached files, although the kernel drops them when memory is needed.
        let cached = Self.statistics(self.reclaimable, in: directory, read)
        // The files are not read atomically, so the cache may appear larger than the usage.
        return max(0, limit - cached.reduce(usage) { max(0, $0 - $1) })
    }

    private static func number(_ text: String) -> Int64? {
        Int64(text.split { $0 == "\n" || $0 == " " }.first ?? "")
    }
}
