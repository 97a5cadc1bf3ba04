internal import Columns

/// Column statistics estimated from the metadata and dictionary page header of one column chunk.
struct ChunkSample {
    /// The size of the read for the header of a dictionary page, which has no statistics.
    static let windowBytes = 512

    let rowCount: Int
    private(set) var averageBytes: Double?
    private let valueCount: Double
    private var distinctCount: Double?
    private let range: ClosedRange<Double>?

    init(_ footer: Footer, leaf index: Int, rowGroup: Int, range: ClosedRange<Double>?, _ file: any ByteRangeFile) {
        let (leaf, chunk) = (footer.schema.leaves[index], footer.rowGroups[rowGroup].chunks[index])
        self.rowCount = chunk.entryCount
        self.range = range
        self.valueCount = max(Double(chunk.entryCount) - max(Double(chunk.statistics.nullCount ?? 0), 0), 1)
        // Ignore errors here. They are reported if a query reads the column.
        var pages = try? PageStream(chunk, in: file, dataEnd: footer.dataEnd)
        pages?.windowBytes = Self.windowBytes
        let dictionary = (try? pages?.next()).flatMap { $0.kind == .dictionary && $0.entryCount > 0 ? $0 : nil }
        if let count = chunk.statistics.distinctCount, count > 0 {
            self.distinctCount = Double(count)
        } else if let dictionary, !chunk.hasPlainPages {
            self.distinctCount = Double(dictionary.entryCount)
        } else if leaf.type == .boolean {
            self.distinctCount = 2
        }
        guard leaf.type.storage == .bytes else { return }
        if leaf.width > 0 {
            self.averageBytes = leaf.annotation == .uuid ? 36 : Double(leaf.width)
        } else if let bytes = chunk.valueBytes, bytes >= 0 {
            self.averageBytes = Double(bytes) / self.valueCount
        } else {
            let bytes = Double(dictionary?.uncompressedBytes ?? chunk.uncompressedBytes)
            self.averageBytes = max(bytes / (dictionary.map { Double($0.entryCount) } ?? self.valueCount) - 4, 0)
        }
    }

    /// Estimates the number of distinct values in a table with the given number of rows and range of values.
    ///
    /// The chunk is assumed to be a uniform sample of the values in its own range. If that range covers only part of
    /// the table's range, as it does for sorted data, the rest is assumed to be equally dense.
    func distinctCount(rowCount: Double, range: ClosedRange<Double>?) -> Double? {
        guard let seen = self.distinctCount.map({ min($0, self.valueCount) }) else { return nil }
        let total = max(rowCount * self.valueCount / Double(self.rowCount), self.valueCount)
        var (low, high) = (seen, total)
        for _ in 0..<40 {
            let middle = (low * high).squareRoot()
            if Self.expectedDistinct(of: middle, draws: self.valueCount) < seen { low = middle } else { high = middle }
        }
        var parts = 1.0
        if let range, let own = self.range, range.upperBound > range.lowerBound {
            let share = (own.upperBound - own.lowerBound) / (range.upperBound - range.lowerBound)
            if share.isFinite { parts = min(1 / share, total / self.valueCount) }
        }
        let perPart = parts > 1 ? min(low, total / parts) : low
        return max(min(perPart * parts, total), seen).rounded()
    }

    /// Returns the expected number of distinct values among random draws from a population.
    private static func expectedDistinct(of population: Double, draws: Double) -> Double {
        var (missed, factor, exponent) = (1.0, 1 - 1 / population, Int(draws))
        while exponent > 0 {
            if exponent & 1 == 1 { missed *= factor }
            factor *= factor
            exponent >>= 1
        }
        return population * (1 - missed)
    }
}
