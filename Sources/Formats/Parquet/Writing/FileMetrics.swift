package import Columns

/// The statistics of a written file that a table format keeps outside the file.
package struct FileMetrics {
    /// The statistics of one column.
    package struct Limits {
        package fileprivate(set) var nullCount = 0
        package fileprivate(set) var nanCount = 0

        /// The extremes, which are meaningless if there is a NaN; only the first 65 bytes of text are kept.
        package fileprivate(set) var minimum = Scalar.null
        package fileprivate(set) var maximum = Scalar.null
    }

    /// The statistics of the top-level scalar columns, by field ID.
    package private(set) var columns: [Int: Limits] = [:]
    package private(set) var rowGroupOffsets: [Int] = []

    mutating func add(_ chunks: [ChunkWriter], at offset: Int) {
        self.rowGroupOffsets.append(offset)
        for chunk in chunks where chunk.node.path.count == 1 {
            guard let id = chunk.node.fieldID else { continue }
            var limits = self.columns[id] ?? Limits()
            let added = chunk.statistics
            limits.nullCount += added.nullCount
            limits.nanCount += added.nanCount
            if limits.minimum == .null || Scalar.isLess(added.minimum, limits.minimum) {
                limits.minimum = added.minimum
            }
            if limits.maximum == .null || Scalar.isLess(limits.maximum, added.maximum) {
                limits.maximum = added.maximum
            }
            self.columns[id] = limits
        }
    }
}
