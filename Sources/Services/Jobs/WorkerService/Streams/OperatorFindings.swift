package import Counters
package import Engine
internal import WireFormat

/// Diagnostic statistics that an operator's subtasks collect about their records, for `weir why`.
package struct OperatorFindings: Hashable, Sendable {
    /// The number of records that a keyed stage has received.
    package var takenCount: Int64 = 0

    /// Record counts for the steps that follow the source or the keyed stage.
    package var steps = StepFlow()

    /// An event time that appears to be in a unit other than milliseconds.
    package var oddTime: Int64?
    package var counts = QueryCounts()

    package init() {}

    mutating func add(_ other: OperatorFindings) {
        self.takenCount &+= other.takenCount
        self.counts.add(other.counts)
        self.steps.add(other.steps)
        self.oddTime = self.oddTime ?? other.oddTime
    }
}

extension OperatorFindings {
    func write(to writer: inout MessageWriter) {
        // The second field of the message is unused.
        for count in [self.takenCount, 0, self.steps.received, self.steps.passed, self.steps.examined] {
            writer.write(count)
        }
        writer.write(self.steps.seenFields)
        writer.write(self.steps.droppingSteps)
        writer.write(self.steps.exampleFields)
        writer.write(self.oddTime) { time, writer in writer.write(time) }
    }

    init(from reader: inout MessageReader) throws(MessageError) {
        self.takenCount = try reader.read()
        let _: Int64 = try reader.read()
        self.steps.received = try reader.read()
        self.steps.passed = try reader.read()
        self.steps.examined = try reader.read()
        self.steps.seenFields = try reader.read()
        self.steps.droppingSteps = try reader.read()
        self.steps.exampleFields = try reader.readText()
        self.oddTime = try reader.readOptional { reader throws(MessageError) in try reader.read() }
    }
}
