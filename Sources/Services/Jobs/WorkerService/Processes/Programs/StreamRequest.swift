internal import WireFormat

/// A stream that the top level of a program has submitted on the manager, for the program's worker to run.
package struct StreamRequest: Hashable, Sendable {
    /// The number that identifies the submission.
    ///
    /// The same request is sent again when it is cancelled.
    package let number: UInt64
    package let name: String

    /// The evaluated options of the stream's definition.
    package let optionValues: [UInt8]
    package var isCancelled = false

    /// The job name of a ``ProgramDescription`` whose worker runs only requested streams; no program can define it.
    package static let jobName = "(streams)"

    package init(number: UInt64, name: String, optionValues: [UInt8]) {
        self.number = number
        self.name = name
        self.optionValues = optionValues
    }

    func write(to writer: inout MessageWriter) {
        writer.write(self.number)
        writer.write(self.name)
        writer.write(self.optionValues)
        writer.write(self.isCancelled)
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.init(number: try reader.read(), name: try reader.readText(), optionValues: try reader.readBytes())
        self.isCancelled = try reader.readFlag()
    }
}
