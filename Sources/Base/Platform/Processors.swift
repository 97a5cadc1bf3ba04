internal import CPlatform
private import Glibc

/// The processors of the machine.
package enum Processors {
    /// The largest number of processors that the kernel supports.
    private static let limit = 8_192

    /// Lets other runnable threads use this thread's processor.
    package static func yield() { sched_yield() }

    /// Returns the numbers of the processors that this process may use, or an empty array if the kernel does not report
    /// them.
    package static func allowed() -> [Int32] {
        if let system = OperatingSystem.simulated { return Array(0..<Int32(system.processorCount)) }
        let buffer = UnsafeMutableBufferPointer<Int32>.allocate(capacity: self.limit)
        defer { unsafe buffer.deallocate() }
        let count = unsafe weir_allowed_cpus(buffer.baseAddress, Int32(self.limit))
        guard count > 0 else { return [] }
        return unsafe Array(buffer[0..<Int(count)])
    }

    /// The number of processors that this process can keep busy, at least 1.
    ///
    /// This is the number of allowed processors, or fewer if a control group (a container or a systemd unit) sets a
    /// lower CPU quota.
    package static var count: Int { max(1, min(self.allowed().count, self.quota() ?? .max)) }

    /// Returns the CPU quota of this process's control groups as a number of processors, or nil if there is no quota.
    static func quota() -> Int? {
        self.quota(membership: TextFile.read("/proc/self/cgroup") ?? "", read: TextFile.read)
    }

    /// Returns the lowest CPU quota of the groups, rounded up.
    ///
    /// `membership` is the contents of `/proc/self/cgroup`.
    static func quota(membership: String, read: (String) -> String?) -> Int? {
        ControlGroup.all(of: "cpu", membership: membership)
            .compactMap { group in
                // The quota and the period are in microseconds. "max" and -1 mean that there is no limit.
                let text =
                    group.isVersion2
                    ? read("\(group.directory)/cpu.max")
                    : ["quota", "period"].map { read("\(group.directory)/cpu.cfs_\($0)_us") ?? "" }.joined(
                        separator: " "
                    )
                let numbers = (text ?? "").split { $0 == " " || $0 == "\n" }.map { Int($0) ?? -1 }
                guard numbers.count == 2, numbers[0] > 0, numbers[1] > 0 else { return nil }
                return (numbers[0] + numbers[1] - 1) / numbers[1]
            }
            .min()
    }
}
