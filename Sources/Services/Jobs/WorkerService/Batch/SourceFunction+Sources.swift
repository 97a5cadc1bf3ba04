package import ConnectorKit
package import Engine

extension SourceFunction {
    /// Returns a source whose splits this function's decoder can read, even if they start inside a file.
    package func splittable(_ source: any Source) -> any Source {
        self.tableParts.map { DividedTables(source, $0) } ?? self.recordSource(source)
    }
}
