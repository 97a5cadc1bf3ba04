/// A group of processes with its own resource limits, such as a container or a systemd unit.
///
/// Source: cgroups(7); the kernel's "Control Group v2".
struct ControlGroup {
    let directory: String
    let isVersion2: Bool

    private static let root = "/sys/fs/cgroup"

    /// Returns the control groups that limit a process's use of the given resource, from its own group up to the root.
    ///
    /// The limits of all these groups apply.
    ///
    /// `controller` names the resource, such as `memory` or `cpu`. `membership` is the contents of `/proc/self/cgroup`,
    /// with lines of the form `NUMBER:CONTROLLERS:PATH`. Version 2 has the number 0 and no controllers.
    static func all(of controller: String, membership: String) -> [ControlGroup] {
        var groups: [ControlGroup] = []
        for line in membership.split(separator: "\n") {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isVersion2 = fields[1].isEmpty
            guard isVersion2 || fields[1].split(separator: ",").contains(controller[...]) else { continue }
            let root = isVersion2 ? self.root : "\(self.root)/\(controller)"
            var names = fields[2].split(separator: "/")
            while true {
                let directory = ([root] + names.map(String.init)).joined(separator: "/")
                groups.append(ControlGroup(directory: directory, isVersion2: isVersion2))
                if names.popLast() == nil { break }
            }
        }
        return groups
    }
}
