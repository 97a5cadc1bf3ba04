internal import WireFormat

/// Several encoded commands in one log entry, each of which commits independently and has its own version.
///
/// Batching amortises the fixed cost of an entry, which is one call, one slot in each replica's log and one response.
package struct DataBatch: Sendable {
    package private(set) var commands: [[UInt8]] = []
    private var byteCount = 0

    /// The proposer's clock reading, or nil while any member runs a version that cannot decode clock readings.
    package var clock: ClockReading?

    /// The maximum number of commands in a batch.
    ///
    /// The limit is needed because a replica cannot yield while it applies a log entry.
    static let commandsLimit = 256
    private static let bytesLimit = 256 << 10

    package init() {}

    /// Adds a command, or returns false if the batch is full.
    ///
    /// The first command always fits.
    package mutating func add(_ command: [UInt8]) -> Bool {
        let fits = self.commands.count < Self.commandsLimit && self.byteCount + command.count <= Self.bytesLimit
        guard fits || self.commands.isEmpty else { return false }
        self.commands.append(command)
        self.byteCount += command.count
        return true
    }

    package var encoded: [UInt8] {
        // The batch uses the newest format among its commands.
        let first = self.clock == nil ? DataCommand.form : DataCommand.clockForm
        let form = self.commands.reduce(first) { max($0, min($1.first ?? 0, DataCommand.newestForm)) }
        return Self.encoding(of: self.commands, form: form, clock: self.clock)
    }

    /// Decodes the outcome of each command from the response to the entry.
    package func outcomes(in reply: [UInt8]) -> [DataOutcome] {
        guard let parts = Self.parts(of: reply), parts.count == self.commands.count else {
            return self.commands.map { _ in .unreadable }
        }
        return parts.map { DataOutcome($0) ?? .unreadable }
    }

    /// Encodes a batch of commands or outcomes.
    ///
    /// Outcomes always use format 1, which every member can read.
    static func encoding(of parts: [[UInt8]], form: UInt8 = DataCommand.form, clock: ClockReading? = nil) -> [UInt8] {
        var writer = MessageWriter(capacity: parts.reduce(27) { $0 + 4 + $1.count })
        writer.write(form)
        writer.write(DataCommand.Tag.batch)
        if form >= DataCommand.clockForm { writer.write(clock) { clock, writer in clock.write(to: &writer) } }
        writer.write(parts) { part, writer in writer.write(part) }
        return writer.bytes
    }

    /// Returns the commands or outcomes in an encoded batch, or nil if the bytes are not a batch.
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
