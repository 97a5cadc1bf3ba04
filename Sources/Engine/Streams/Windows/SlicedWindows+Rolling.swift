/// The movement of the rolling window.
extension SlicedWindows {
    /// Advances the rolling window to the window with the given end.
    mutating func roll(toWindowEnding end: Int64) throws(EngineError) {
        let start: Int64 = self.grid.start(ofWindowEnding: end)
        self.rolling.leaveAll(before: start)
        try self.enter(from: max(start, self.rolling.newest &+ 1), to: end)
        if self.rolling.isSparse {
            self.rolling.reset()
            try self.enter(from: start, to: end)
        }
        if self.mergeScratch.areUsed { self.rolling.updateSuffixes() }
    }

    private mutating func enter(from first: Int64, to end: Int64) throws(EngineError) {
        let layout: WindowLayout = self.layout
        for position in self.slices.positions(from: first, to: end) {
            try self.unpack(position)
            let start: Int64 = self.slices.all[position].start
            let boxes: [SliceBox] = self.slices[position].tables { SliceBox(layout) }
            self.rolling.enter(boxes.map { KeptSlice(start: start, box: $0) })
        }
    }
}
