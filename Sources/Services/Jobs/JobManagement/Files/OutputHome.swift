internal import ConnectorKit

/// The decision which nodes can continue a directory that a stream has been writing.
enum OutputHome {
    /// A node's view of the directory.
    struct View {
        let probe: DirectoryProbe

        /// Whether the node has the same address as the writer.
        var isOnWritersHost: Bool = false

        fileprivate var exists: Bool { self.probe.missing.isEmpty }
    }

    /// Returns the nodes that see the directory of `writer`, which has no view while it is down.
    ///
    /// `isInherited` is true if another job wrote the checkpoint, possibly with another directory.
    static func nodes(sharingWith writer: UInt32, _ views: [UInt32: View], isInherited: Bool) -> Set<UInt32> {
        if let own = views[writer] {
            guard own.exists else { return Set(views.keys) }
            // The name of a staging directory is random, so it also identifies a file system of an unknown kind.
            let sharing = views.filter {
                $1.probe.disk == own.probe.disk || $1.probe.stages.contains(where: own.probe.stages.contains)
            }
            return Set(sharing.keys)
        }
        let sharing = views.filter { _, view in
            let isCommon = views.values.count { $0.probe.disk == view.probe.disk } > 1
            if view.probe.storage == .network || isCommon && isInherited { return true }
            let isUsed = view.probe.hasFiles || !view.probe.stages.isEmpty
            return isUsed && (isCommon || view.isOnWritersHost || view.probe.storage == .unknown)
                || view.exists && isCommon && view.isOnWritersHost
        }
        return Set(sharing.keys)
    }
}
