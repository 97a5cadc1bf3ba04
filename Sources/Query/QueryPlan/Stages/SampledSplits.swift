package import Columns

extension [TableSplit] {
    /// The share of the input that a sample reads, and the bounds on its size and on the size of each of its pieces.
    private static let sampleDivisor: Int64 = 50
    private static let sampleBytesLimit: Int64 = 256 << 20
    private static let pieceBytesMinimum: Int64 = 4 << 10

    private static let textSuffixes = [".json", ".jsonl", ".ndjson", ".csv", ".tsv", ".txt", ".log"]

    /// Returns parts of the splits that are spread over the whole input, for choosing the given number of ranges.
    ///
    /// Files are often in the order of their keys, so the first rows of each split would be a poor sample.
    package func sampled(forRanges rangeCount: Int) -> [TableSplit] {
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
            let isText = Self.textSuffixes.contains(where: split.resource.hasSuffix)
            guard split.end.map({ $0 - split.start == split.weightBytes }) ?? isText, split.weightBytes > 2 * pieceBytes
            else {
                guard exchange(&taken.index, with: index) != index else { continue }
                taken.wholeFiles += split.end == nil && !isText ? 1 : 0
                if split.end != nil || isText || (taken.wholeFiles - 1) % wholeFileStep == 0 { pieces.append(split) }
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
