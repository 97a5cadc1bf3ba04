internal import FluentSyntax

/// Collecting garbage: what registers and globals reach is copied to a new arena.
///
/// Whoever calls a function may go on using all values that he had: they are pinned when the call begins. Only what the
/// call itself makes is moved, and nobody outside of the machine has that before it returns. A host that is given a value
/// in the middle of a call copies what it keeps.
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
        guard collector.move(&self.thrown, from: self.workspace.arena), collector.finish(from: self.workspace.arena)
        else {
            throw self.workspace.memoryLimit
        }
        var arena = collector.takeArena()
        swap(&arena, &self.workspace.arena)
        let usedBytes = self.workspace.arena.usedBytes
        let movedBytes = usedBytes - arena.pinnedBytes
        self.workspace.arena.replace(arena, isSpoiled: self.workspace.limits.isStressed)
        // Before there is no room left, too.
        let limitBytes = self.workspace.limits.memoryBytes
        self.collectionThreshold = Swift.max(
            self.firstThreshold,
            Swift.min(usedBytes * 2, (usedBytes + limitBytes) / 2)
        )
        guard self.workspace.limits.isStressed else { return }
        // Where much is alive, to move it each time would take for ever.
        self.collectionThreshold = movedBytes < Self.stressedBytes ? self.firstThreshold : usedBytes + movedBytes / 8
    }

    private static var stressedBytes: Int { 64 << 10 }

    /// Collects what the forms before have left, if it is much: nothing in registers is alive.
    mutating func collectBetweenForms() throws(Code) {
        self.depth = 0
        self.extent = 1
        self.workspace.arena.unpin()
        if self.workspace.arena.usedBytes > self.collectionThreshold { try self.collectGarbage() }
    }
}
