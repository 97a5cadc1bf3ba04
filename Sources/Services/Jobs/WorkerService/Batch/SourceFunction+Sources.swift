package import ConnectorKit
package import Engine

extension SourceFunction {
    /// Wraps a source so that this function's decoder can read splits that start in the middle of a file.
    package func splittable(_ source: any Source) -> any Source {
        self.tableParts.map { DividedTables(source, $0) } ?? self.recordSource(source)
    }
}
