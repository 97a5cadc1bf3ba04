/// The effect of watermarks on windows.
extension StreamWindows {
    /// Returns whether a window may end between two watermarks.
    func mayFire(between last: Int64, and next: Int64) -> Bool {
        guard case .sliced(let grid) = self.kind, last != WatermarkTracker.none, next != WatermarkTracker.end else {
            return true
        }
        return grid.windowEnd(after: last + 1) <= next + 1
    }

    /// Returns the event time up to which buffered records must be sent ahead of the given watermark.
    ///
    /// Slices that do not belong to a firing window can keep accumulating, so most slices are sent only once.
    func lastTimeFired(by watermark: Int64) -> Int64 {
        // Nothing is buffered for a global window, because it is more efficient to build its table in the next stage.
        guard case .sliced(let grid) = self.kind, grid != .everything, !self.firesEarly else { return watermark }
        guard watermark != WatermarkTracker.end else { return watermark }
        return grid.lastWindowEnd(by: watermark + 1) - 1
    }
}
