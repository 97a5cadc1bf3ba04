internal import ConnectorKit
internal import JobExecution
internal import JobsCore
internal import WireFormat
internal import WorkerService

/// A value in a ``NodeRequest`` or a ``NodeReply``.
protocol MessageField {
    func write(to writer: inout MessageWriter)
}

extension MessageWriter {
    /// Writes the tag of a message and then its fields.
    mutating func write(tag: some RawRepresentable<UInt8>, _ fields: any MessageField...) {
        self.write(tag.rawValue)
        for field in fields { field.write(to: &self) }
    }
}

extension MessageField where Self: FixedWidthInteger {
    func write(to writer: inout MessageWriter) { writer.write(self) }
}

extension String: MessageField {
    func write(to writer: inout MessageWriter) { writer.write(self) }
}

extension Array: MessageField where Element: MessageField {
    func write(to writer: inout MessageWriter) { writer.write(self) { $0.write(to: &$1) } }
}

extension UInt32: MessageField {}
extension UInt64: MessageField {}
extension Int64: MessageField {}
extension Split: MessageField {}
extension FilePatterns: MessageField {}
extension ShareCommand: MessageField {}
extension StreamSupervisor.CopyCommand: MessageField {}
