internal import FluentSyntax

/// Garbage collection, which copies everything reachable from registers and globals to a new arena.
///
/// The caller of a function may keep using all of its existing values, because they are pinned when the call starts.
/// Only values that the call creates are moved, and no code outside the machine refers to them before the call returns.
/// A host that receives a value during a call must copy anything that it retains.
extension Machine where Host: ~Copyable {
    @inline(never)
    mutating func collectGarbage() throws(Code) {
        var collector = Collector(for: self.workspace.arena)
        var end = self.extent
        for level in 0..<self.depth { end = Swift.max(end, unsafe self.frames[level].extent) }
        for index in 0..<end {
            guard unsafe collector.move(&self.stack[index], from: self.workspace.arena) else {
                throw self.workspace.memoryLimit
            }
        }
        for index in 0..<self.program.globalNames.count {
            guard unsafe collector.move(&self.globals[index], from: self.workspace.arena) else {
                throw self.workspace.memoryLimit
            }
        }
        for index in self.held.indices {
            guard collector.move(&self.held[index], from: self.workspace.arena) else {
                throw self.workspace.memoryLimit
            }
        }
        for index in self.pendingValues.indices {
            guard collector.move(&self.pendingValues[index], from: self.workspace.arena) else {
                throw self.workspace.memoryLimit
            }
        }
        for index in self.streams.indices {
            guard var first = self.streams[index].first else { continue }
            guard collector.move(&first, from: self.workspace.arena) else { throw self.workspace.memoryLimit }
            self.streams[index].first = first
        }
        guard collector.move(&self.thrown, from: self.workspace.arena), collector.finish(from: self.workspace.arena)
        else {
            throw self.workspace.memoryLimit
        }
        var arena = collector.takeArena()
        swap(&arena, &self.workspace.arena)
        let usedBytes = self.workspace.arena.usedBytes
        let movedBytes = usedBytes - arena.pinnedBytes
        self.workspace.arena.replace(arena, isSpoiled: self.workspace.limits.isStressed)
        // The next collection runs before the memory limit is reached, unless it would copy four times as much as it
        // could free. Otherwise a value that keeps growing would be copied at ever shorter intervals.
        let limitBytes = self.workspace.limits.memoryBytes
        self.collectionThreshold = Swift.max(
            self.firstThreshold,
            Swift.min(usedBytes * 2, (usedBytes + limitBytes) / 2),
            usedBytes + movedBytes / 4
        )
        guard self.workspace.limits.isStressed else { return }
        // If there is a lot of live data, collecting at every opportunity would be too slow.
        self.collectionThreshold = movedBytes < Self.stressedBytes ? self.firstThreshold : usedBytes + movedBytes / 8
    }

    private static var stressedBytes: Int { 64 << 10 }

    /// Collects the garbage of earlier top-level forms, if there is enough of it.
    ///
    /// No register is live at this point.
    mutating func collectBetweenForms() throws(Code) {
        self.depth = 0
        self.extent = 1
        self.workspace.arena.unpin()
        if self.workspace.arena.usedBytes > self.collectionThreshold { try self.collectGarbage() }
    }
}
