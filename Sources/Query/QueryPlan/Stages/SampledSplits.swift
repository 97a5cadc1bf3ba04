package import Columns

extension ScanStep {
    /// The number of files whose contents may be checked, and the bounds on the size of the splits that this gives.
    private static let checkedFileLimit: Int64 = 1_024
    private static let finerBytesRange: ClosedRange<Int64> = 16 << 10...8 << 20

    /// Returns the splits of a sample from which the given number of ranges is chosen.
    package func sampledSplits(forRanges rangeCount: Int) throws(QueryError) -> [TableSplit] {
        let splits = try self.orderedSplits().map(\.split)
        let finerBytes = max(
            splits.reduce(0) { $0 + $1.weightBytes } / Self.checkedFileLimit,
            Self.finerBytesRange.lowerBound
        )
        guard finerBytes < Self.finerBytesRange.upperBound else { return splits.sampled(forRanges: rangeCount) }
        // A table divides a file only if it can be read from any position, which a compressed or converted one cannot.
        var finer = self
        finer.request.splitBytes = finerBytes
        return try finer.orderedSplits().map(\.split).sampled(forRanges: rangeCount)
    }
}

extension [TableSplit] {
    /// The share of the input that a sample reads, and the bounds on its size and on the size of each of its pieces.
    private static let sampleDivisor: Int64 = 50
    private static let sampleBytesLimit: Int64 = 256 << 20
    private static let pieceBytesMinimum: Int64 = 4 << 10

    /// Returns parts of the splits that are spread over the whole input, for choosing the given number of ranges.
    ///
    /// Files are often in the order of their keys, so the first rows of each split would be a poor sample.
    fileprivate func sampled(forRanges rangeCount: Int) -> [TableSplit] {
        let total = self.reduce(0) { $0 + Swift.max($1.weightBytes, 1) }
        let count = Swift.max(256, 16 * rangeCount)
        let pieceBytes = Swift.max(
            Swift.min(total / Self.sampleDivisor, Self.sampleBytesLimit) / Int64(count),
            Self.pieceBytesMinimum
        )
        // A compressed file must be read whole, whereas the keys of a row group are only a part of it.
        let wholeFileStep = Swift.max(Swift.min(self.count, count) / Swift.max(2 * rangeCount, self.count / 16), 1)
        var (pieces, index, start, taken) = ([TableSplit](), 0, Int64(0), (index: -1, end: Int64(0), wholeFiles: 0))
        for stratum in 0..<count where !self.isEmpty {
            // The golden ratio keeps files of equal size from being sampled at the same offsets.
            let jitter = (Double(stratum) * 0.618_033_988_749_895).truncatingRemainder(dividingBy: 1)
            let point = Int64((Double(stratum) + jitter) / Double(count) * Double(total))
            while index + 1 < self.count, start + Swift.max(self[index].weightBytes, 1) <= point {
                (start, index) = (start + Swift.max(self[index].weightBytes, 1), index + 1)
            }
            let split = self[index]
            let isOfBytes = split.end.map { $0 == split.start + split.weightBytes }
            let hasNext = index + 1 < self.count && self[index + 1].resource == split.resource
            let isPart = split.start > 0 || hasNext || isOfBytes == false
            guard isPart, isOfBytes == true, split.weightBytes > 2 * pieceBytes else {
                guard exchange(&taken.index, with: index) != index else { continue }
                taken.wholeFiles += isPart ? 0 : 1
                if isPart || (taken.wholeFiles - 1) % wholeFileStep == 0 { pieces.append(split) }
                continue
            }
            let first = split.start + Swift.min(point - start, split.weightBytes - pieceBytes)
            guard taken.index != index || first >= taken.end else { continue }
            (taken.index, taken.end) = (index, first + pieceBytes)
            pieces.append(
                TableSplit(
                    resource: split.resource,
                    start: first,
                    end: taken.end,
                    weightBytes: pieceBytes,
                    version: split.version
                )
            )
        }
        return pieces
    }
}
