import CoreTypes
import Testing

@testable import Engine

@Suite struct SliceGridTests {
    @Test(arguments: 0..<UInt64(300))
    func `slices are bounded by the starts and ends of windows`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (grid, model) = Self.makeGrid(&random)

        for time in -40..<Int64(40) {
            let start = grid.sliceStart(of: time)
            let end = grid.sliceEnd(of: time)

            #expect(start == model.boundary(atOrBefore: time), "\(grid) at \(time), seed \(seed)")
            #expect(end == model.boundary(after: time), "\(grid) at \(time), seed \(seed)")
        }
    }

    @Test(arguments: 0..<UInt64(300))
    func `a window consists of whole slices`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (grid, model) = Self.makeGrid(&random)

        for start in model.windowStarts {
            var reached = start
            while reached < start + grid.size {
                #expect(grid.sliceStart(of: reached) == reached, "\(grid), window \(start), seed \(seed)")
                reached = grid.sliceEnd(of: reached)
            }

            #expect(reached == start + grid.size, "\(grid), window \(start), seed \(seed)")
        }
    }

    @Test(arguments: 0..<UInt64(300))
    func `a time belongs to the windows that start at or before it and end after it`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        let (grid, model) = Self.makeGrid(&random)

        for time in -40..<Int64(40) {
            let ends = model.windowStarts.filter { $0 <= time && time < $0 + grid.size }.map { $0 + grid.size }
            let endsAfter = model.windowStarts.map { $0 + grid.size }.filter { $0 > time }
            let endsBefore = model.windowStarts.map { $0 + grid.size }.filter { $0 <= time }
            let lastBegun = model.windowStarts.last { $0 <= time }.map { $0 + grid.size }

            #expect(grid.contains(time) == !ends.isEmpty, "\(grid) at \(time), seed \(seed)")
            #expect(grid.firstWindowEnd(holding: time) == endsAfter.min(), "\(grid) at \(time), seed \(seed)")
            #expect(grid.windowEnd(after: time) == endsAfter.min(), "\(grid) at \(time), seed \(seed)")
            #expect(grid.lastWindowEnd(by: time) == endsBefore.max(), "\(grid) at \(time), seed \(seed)")
            #expect(grid.lastWindowEnd(holding: time) == lastBegun, "\(grid) at \(time), seed \(seed)")
        }
    }

    @Test func `each tumbling window is one slice, even before 1970`() {
        let grid = SliceGrid(size: 10, slide: 10, offset: 3)

        #expect(grid.sliceStart(of: -1) == -7)
        #expect(grid.sliceEnd(of: -1) == 3)
        #expect(grid.sliceStart(of: -7) == -7)
        #expect(grid.firstWindowEnd(holding: -8) == -7)
    }

    @Test func `the gap between non-adjacent windows is a slice that belongs to no window`() {
        let grid = SliceGrid(size: 3, slide: 10)

        #expect(grid.contains(2))
        #expect(!grid.contains(3))
        #expect(grid.sliceStart(of: 5) == 3)
        #expect(grid.sliceEnd(of: 5) == 10)
        #expect(grid.firstWindowEnd(holding: 5) == 13)
    }

    /// Checks that nothing traps and that the results are consistent at every extreme of the allowed ranges.
    @Test func `calculations work with the largest times and sizes`() {
        let limit = SliceGrid.timeLimit
        let lengths: [Int64] = [1, 2, 3, limit / 2, limit - 1, limit]
        let times = [-limit, -limit + 1, -1, 0, 1, limit - 1, limit]

        for size in lengths {
            for slide in lengths {
                for offset in Set([0, slide / 2, slide - 1]) {
                    let grid = SliceGrid(size: size, slide: slide, offset: offset)
                    for time in times { Self.checkOrder(grid, time) }
                }
            }
        }
    }

    private static func checkOrder(_ grid: SliceGrid, _ time: Int64) {
        let start = grid.sliceStart(of: time)
        let end = grid.sliceEnd(of: time)
        #expect(start <= time && time < end, "\(grid) at \(time)")
        #expect(grid.sliceStart(of: start) == start && grid.sliceEnd(of: start) == end, "\(grid) at \(time)")
        #expect(grid.firstWindowEnd(holding: time) > time, "\(grid) at \(time)")
        #expect(grid.contains(time) == (grid.lastWindowEnd(holding: time) > time), "\(grid) at \(time)")
    }
}

/// An explicit list of a grid's windows around time 0.
private struct WindowList {
    let windowStarts: [Int64]
    private let boundaries: [Int64]

    init(_ grid: SliceGrid) {
        self.windowStarts = (-100...100).map { grid.offset + $0 * grid.slide }
        self.boundaries = (self.windowStarts + self.windowStarts.map { $0 + grid.size }).sorted()
    }

    func boundary(atOrBefore time: Int64) -> Int64? { self.boundaries.last { $0 <= time } }

    func boundary(after time: Int64) -> Int64? { self.boundaries.first { $0 > time } }
}

extension SliceGridTests {
    /// Returns a random grid, whose size may be less than, equal to or greater than its slide.
    fileprivate static func makeGrid(_ random: inout SplitMix64) -> (SliceGrid, WindowList) {
        let slide = random.next(in: 1..<14)
        let grid = SliceGrid(
            size: Int64(random.chance(percent: 30) ? slide : random.next(in: 1..<30)),
            slide: Int64(slide),
            offset: Int64(random.next(in: 0..<slide))
        )
        return (grid, WindowList(grid))
    }
}
