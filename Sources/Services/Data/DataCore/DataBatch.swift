internal import WireFormat

/// Several encoded commands in one entry of the log, each of which counts by itself and has a version of its own.
///
/// An entry costs a call, a place in each log and an answer, however little it says.
package struct DataBatch: Sendable {
    package private(set) var commands: [[UInt8]] = []
    private var byteCount = 0

    /// The clock of the proposer; nil while some member cannot read it.
    package var clock: ClockReading?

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

    package var encoded: [UInt8] {
        // The batch has the latest form among its commands.
        let first = self.clock == nil ? DataCommand.form : DataCommand.clockForm
        let form = self.commands.reduce(first) { max($0, min($1.first ?? 0, DataCommand.newestForm)) }
        return Self.encoding(of: self.commands, form: form, clock: self.clock)
    }

    /// What came of each command, from the answer to the entry.
    package func outcomes(in answer: [UInt8]) -> [DataOutcome] {
        guard let parts = Self.parts(of: answer), parts.count == self.commands.count else {
            return self.commands.map { _ in .unreadable }
        }
        return parts.map { DataOutcome($0) ?? .unreadable }
    }

    /// Outcomes always have the first form, which every member reads.
    static func encoding(of parts: [[UInt8]], form: UInt8 = DataCommand.form, clock: ClockReading? = nil) -> [UInt8] {
        var writer = MessageWriter(capacity: parts.reduce(27) { $0 + 4 + $1.count })
        writer.write(form)
        writer.write(DataCommand.Tag.batch)
        if form >= DataCommand.clockForm { writer.write(clock) { clock, writer in clock.write(to: &writer) } }
        writer.write(parts) { part, writer in writer.write(part) }
        return writer.bytes
    }

    /// Returns the commands or outcomes of a batch, and nil for anything else.
    package static func parts(of bytes: [UInt8]) -> [[UInt8]]? { DataBatch(bytes)?.commands }

    init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        do throws(MessageError) {
            let form = try reader.read(UInt8.self)
            guard (DataCommand.form...DataCommand.newestForm).contains(form),
                try reader.read(UInt8.self) == DataCommand.Tag.batch
            else { return nil }
            if form >= DataCommand.clockForm, try reader.readFlag() { self.clock = try ClockReading(from: &reader) }
            let count = Int(try reader.read(UInt32.self))
            guard count <= Self.commandsLimit else { return nil }
            self.commands = try (0..<count).map { _ throws(MessageError) in try reader.readBytes() }
            try reader.end()
        } catch {
            return nil
        }
    }
}
