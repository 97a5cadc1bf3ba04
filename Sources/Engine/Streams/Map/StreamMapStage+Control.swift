/// The watermarks and other control elements, each of which follows the data that it covers.
extension StreamMapStage {
    /// Sends the current watermark if it may fire a window or, if `isForced` is true, if it has advanced at all.
    ///
    /// `isComplete` means that no more splits will be added.
    package mutating func advance(isComplete: Bool, isForced: Bool) {
        let watermark = self.clock.advance(isComplete: isComplete)
        self.pass(watermark, isIdle: self.clock.isFullyIdle, isForced: isForced)
    }

    /// Sends the given watermark if it may fire a window or, if `isForced` is true, if it has advanced at all.
    package mutating func pass(_ watermark: Int64, isIdle: Bool, isForced: Bool) {
        self.takePairs()
        // Individual records must not stay buffered, because a late record fires its windows immediately.
        self.flushRows(as: .timed)
        if watermark > self.sentWatermark {
            guard isForced || self.windows.mayFire(between: self.sentWatermark, and: watermark) else { return }
            let isLarge = self.tables.bytes > Self.heldBytesLimit
            self.drainSlices(upTo: isLarge ? watermark : self.windows.lastTimeFired(by: watermark))
            self.flushRows(as: .timed)
            self.sentWatermark = watermark
            self.hasSentIdle = false
            self.ready.append(RoutedElement(destination: nil, element: .watermark(watermark)))
        } else if isIdle, !self.hasSentIdle {
            self.drain()
            self.hasSentIdle = true
            self.ready.append(RoutedElement(destination: nil, element: .idle))
        } else if self.hasSentIdle, !isIdle {
            // The subtask is active again. Repeating the unchanged watermark clears its idle status downstream.
            self.hasSentIdle = false
            self.ready.append(RoutedElement(destination: nil, element: .watermark(self.sentWatermark)))
        }
    }

    /// Sends the buffered records, followed by a notice.
    package mutating func pass(_ notice: StreamNotice) {
        self.flushRows(as: .timed)
        self.ready.append(RoutedElement(destination: nil, element: .notice(notice)))
    }

    /// Sends all buffered data, followed by a tick with the current time.
    package mutating func pass(clock now: Int64) {
        self.drain()
        self.ready.append(RoutedElement(destination: nil, element: .tick(now)))
    }

    /// Sends all buffered data, followed by the barrier of a checkpoint.
    package mutating func barrier(_ checkpoint: Int64) {
        self.drain()
        self.tables.noteBarrier()
        self.ready.append(RoutedElement(destination: nil, element: .barrier(checkpoint)))
    }

    package mutating func end() {
        self.drain()
        self.ready.append(RoutedElement(destination: nil, element: .end))
    }

    package mutating func takeReady() -> [RoutedElement] {
        defer {
            self.ready = []
            self.readyBytes = 0
        }
        return self.ready
    }
}
