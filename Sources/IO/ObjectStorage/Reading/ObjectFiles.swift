package import ConnectorKit
internal import Locks

/// The objects of one table as files, whose readers share the ranges that any of them has fetched.
///
/// A range stays in memory while a reader or a ``Prefetch`` refers to it.
///
/// Isolation: any thread.
package final class ObjectFiles: Sendable {
    /// The bytes of one request.
    final class Segment: Sendable {
        let range: Range<Int64>
        let bytes: Pending<ObjectBytes>

        init(_ range: Range<Int64>, _ bytes: Pending<ObjectBytes>) { (self.range, self.bytes) = (range, bytes) }

        var hasFailed: Bool { if case .failure? = self.bytes.result { true } else { false } }
    }

    private struct Reference {
        weak var segment: Segment?
    }

    private struct State {
        var segments: [[UInt8]: [Reference]] = [:]

        /// The number of files at which those without segments are next forgotten.
        var sweepCount = 0

        /// The most recent headers and footers, which planning and scanning both read.
        var edges: ArraySlice<Segment> = []
        var edgeBytes = 0
    }

    private static let edgeBytesLimit = 8 << 20
    private static let edgeSizeLimit = 128 << 10
    private static let segmentOverheadBytes = 512

    private let state = Mutex(State())

    package init() {}

    /// Opens an object without sending a request.
    package func open(_ object: ObjectVersion, in store: any ObjectStore) -> any RemoteFile {
        ObjectFile(object, in: store, files: self)
    }

    /// Returns segments that cover the ranges in order, and requests those that are not in memory.
    func segments(covering ranges: [Range<Int64>], of file: ObjectFile) -> [Segment] {
        let ranges = RangePlan.merged(ranges.map { $0.clamped(to: 0..<file.byteCount) })
        return self.state.withLock { state in
            var live = state.segments[file.identity, default: []].compactMap(\.segment).filter { !$0.hasFailed }
            for range in RangePlan.requests(for: ranges, besides: live.map(\.range)) {
                let segment = Segment(range, file.store.read(file.object, range: range))
                live.append(segment)
                guard range.count <= Self.edgeSizeLimit, range.lowerBound == 0 || range.upperBound == file.byteCount
                else { continue }
                state.edges.append(segment)
                state.edgeBytes += range.count + Self.segmentOverheadBytes
            }
            live.sort { $0.range.lowerBound < $1.range.lowerBound }
            state.segments[file.identity] = live.map { Reference(segment: $0) }
            while state.edgeBytes > Self.edgeBytesLimit, let oldest = state.edges.first {
                state.edgeBytes -= oldest.range.count + Self.segmentOverheadBytes
                // A slice retains the elements that it drops, so the slot is overwritten first.
                state.edges[state.edges.startIndex] = Self.placeholder
                state.edges.removeFirst()
            }
            if state.segments.count > state.sweepCount {
                state.segments = state.segments.filter { $0.value.contains { $0.segment != nil } }
                state.sweepCount = 2 * state.segments.count
            }
            return live.filter { segment in ranges.contains { $0.overlaps(segment.range) } }
        }
    }

    private static let placeholder = Segment(0..<0, Pending())
}

/// The rules that turn the ranges that a reader needs into requests.
enum RangePlan {
    /// The maximum size of a request, so that a large range arrives over several connections.
    static let requestBytesLimit: Int64 = 4 << 20

    /// The largest gap that is fetched to save a request, which is also limited to an eighth of the range after it.
    private static let gapBytesLimit: Int64 = 1 << 20

    /// The gap that is always fetched, because the headers of a request are as large.
    private static let smallGapBytes: Int64 = 1 << 10

    /// Sorts ranges, and merges those that overlap or lie close together.
    static func merged(_ ranges: [Range<Int64>]) -> [Range<Int64>] {
        var merged: [Range<Int64>] = []
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where !range.isEmpty {
            let gap = max(min(Int64(range.count) / 8, self.gapBytesLimit), self.smallGapBytes)
            if let last = merged.last, range.lowerBound - last.upperBound <= gap {
                merged[merged.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
            } else {
                merged.append(range)
            }
        }
        return merged
    }

    /// Returns the requests for the bytes of `ranges` that are not `present`; both lists are sorted and disjoint.
    static func requests(for ranges: [Range<Int64>], besides present: [Range<Int64>]) -> [Range<Int64>] {
        var requests: [Range<Int64>] = []
        for range in ranges {
            var start = range.lowerBound
            for known in present.filter({ $0.overlaps(range) }) + [range.upperBound..<range.upperBound] {
                while start < known.lowerBound {
                    let end = start + min(self.requestBytesLimit, known.lowerBound - start)
                    requests.append(start..<end)
                    start = end
                }
                start = known.upperBound
            }
        }
        return requests
    }
}

extension ObjectVersion {
    /// The size and tag in the form of ``Split/version``.
    package var splitVersion: String { "\(self.byteCount):\(self.tag)" }

    package init?(key: String, splitVersion text: String) {
        let digits = text.utf8.prefix { $0 != UInt8(ascii: ":") }
        guard let count = Int64(String(decoding: digits, as: UTF8.self)), (0..<1 << 60).contains(count) else {
            return nil
        }
        self.init(
            key: key,
            byteCount: count,
            tag: String(decoding: text.utf8.dropFirst(digits.count + 1), as: UTF8.self)
        )
    }
}
