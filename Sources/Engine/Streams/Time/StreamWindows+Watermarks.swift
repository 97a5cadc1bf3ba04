/// What watermarks mean for windows.
extension StreamWindows {
    /// Whether a window ends between two watermarks, or may.
    func mayFire(between last: Int64, and next: Int64) -> Bool {
        guard case .sliced(let grid) = self.kind, last != WatermarkTracker.none, next != WatermarkTracker.end else {
            return true
        }
        return grid.windowEnd(after: last + 1) <= next + 1
    }

    /// The latest time whose records must be known before a watermark: those of slices that no fired window holds may still
    /// be added to, so that each slice is mostly shipped once.
    func lastTimeFired(by watermark: Int64) -> Int64 {
        // Where one window holds all of time, its table is better gathered in the next stage from the beginning.
        guard case .sliced(let grid) = self.kind, grid != .everything, !self.firesEarly else { return watermark }
        guard watermark != WatermarkTracker.end else { return watermark }
        return grid.lastWindowEnd(by: watermark + 1) - 1
    }
}
