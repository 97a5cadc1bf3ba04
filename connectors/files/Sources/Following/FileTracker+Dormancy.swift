/// The rules by which scans skip the files that have nothing left to decide, until their paths change.
extension FileTracker {
    func isDormant(_ file: DiskFile) -> Bool { self.dormant[file.path].flatMap { self.files[$0].file?.id } == file.id }

    mutating func wakeFiles(_ scan: Scan) {
        guard let paths = scan.changedPaths else {
            return self.awake.formUnion(exchange(&self.dormant, with: [:]).values)
        }
        for path in paths.union(scan.matched.lazy.map(\.path)) {
            if let index = self.dormant.removeValue(forKey: path) { self.awake.insert(index) }
        }
    }

    mutating func restFiles(_ scan: Scan) {
        self.examined.formUnion(self.awake)
        var awake: Set<Int> = []
        for index in self.awake.sorted() where self.files[index].state != .gone {
            if let file = self.files[index].file, scan.watched.contains(file), self.dormant[file.path] == nil,
                self.isSettled(self.files[index], scan)
            {
                self.dormant[file.path] = index
            } else {
                awake.insert(index)
            }
        }
        self.awake = awake
    }

    private func isSettled(_ file: TrackedFile, _ scan: Scan) -> Bool {
        // A writer that has preallocated its file may fill it through a mapping, which causes no event.
        let isPreallocated = file.record.kind == .plain && file.readableLength < file.record.stamp.size
        return file.state == .present && scan.now - (file.changedAt ?? scan.now) >= Self.settleMilliseconds
            && !isPreallocated && !file.isActiveAfterRotation && !(scan.checksEdits && self.awaitsEditCheck(file))
            && !file.awaitsComparison && !self.awaitsHash(file, scan) && (file.succeededAt == nil || file.isSuperseded)
    }
}
