internal import WireFormat

/// Several encoded commands in one entry of the log, each of which counts by itself and has a version of its own.
///
/// An entry costs a call, a place in each log and an answer, however little it says.
package struct DataBatch: Sendable {
    package private(set) var commands: [[UInt8]] = []
    private var byteCount = 0

    /// A replica applies an entry without a pause.
    static let commandsLimit = 256
    private static let bytesLimit = 256 << 10

    package init() {}

    /// - Returns: False where there is no room for it; the first one always fits.
    package mutating func add(_ command: [UInt8]) -> Bool {
        let fits = self.commands.count < Self.commandsLimit && self.byteCount + command.count <= Self.bytesLimit
        guard fits || self.commands.isEmpty else { return false }
        self.commands.append(command)
        self.byteCount += command.count
        return true
    }

    package var encoded: [UInt8] { Self.encoding(of: self.commands) }

    /// What came of each command, from the answer to the entry.
    package func outcomes(in answer: [UInt8]) -> [DataOutcome] {
        guard let parts = Self.parts(of: answer), parts.count == self.commands.count else {
            return self.commands.map { _ in .unreadable }
        }
        return parts.map { DataOutcome($0) ?? .unreadable }
    }

    /// Of commands, or of their outcomes.
    static func encoding(of parts: [[UInt8]]) -> [UInt8] {
        var writer = MessageWriter(capacity: parts.reduce(6) { $0 + 4 + $1.count })
        // The latest form among them.
        writer.write(parts.reduce(DataCommand.form) { max($0, min($1.first ?? 0, DataCommand.newestForm)) })
        writer.write(DataCommand.Tag.batch)
        writer.write(parts) { part, writer in writer.write(part) }
        return writer.bytes
    }

    /// Nil for what isn't a batch.
    package static func parts(of bytes: [UInt8]) -> [[UInt8]]? {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            guard (DataCommand.form...DataCommand.newestForm).contains(try reader.read(UInt8.self)),
                try reader.read(UInt8.self) == DataCommand.Tag.batch
            else { return nil }
            let count = Int(try reader.read(UInt32.self))
            guard count <= self.commandsLimit else { return nil }
            let parts = try (0..<count).map { _ throws(MessageError) in try reader.readBytes() }
            try reader.end()
            return parts
        } catch {
            return nil
        }
    }
}
