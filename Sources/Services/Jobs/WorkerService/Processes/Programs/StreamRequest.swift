internal import WireFormat

/// A request that asks a program's worker to run a stream submitted by the top-level code on the manager.
package struct StreamRequest: Hashable, Sendable {
    /// The number that identifies the submission.
    ///
    /// A cancellation is sent as another request with the same number.
    package let number: UInt64
    package let name: String

    /// The evaluated options of the stream's definition.
    package let optionValues: [UInt8]
    package var isCancelled = false

    /// The reserved job name that makes a worker run only the streams that the manager requests.
    ///
    /// No program can define a job with this name.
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
