/// The means by which the workers of a stream write to a sink that the stream's manager prepares and commits.
package struct WriterSharing: Sendable {
    /// A function that passes a message to ``WriterSharing/serve`` in the manager, and waits until it has been handled.
    package typealias Call = @Sendable (_ message: [UInt8]) throws(ConnectorError) -> Void

    /// Returns a text that identifies the run of a sink that has been prepared.
    package var ticket: @Sendable () -> String

    /// Makes a worker's instance of the sink write for the run with the ticket; it may block on the external system.
    ///
    /// The result is false if the worker must send its records to the manager instead.
    package var join: @Sendable (_ ticket: String, _ manager: @escaping Call) throws(ConnectorError) -> Bool

    /// Handles a message of a worker's instance, on a thread that may block.
    package var serve: Call

    package init(
        ticket: @escaping @Sendable () -> String = { "" },
        join: @escaping @Sendable (String, @escaping Call) throws(ConnectorError) -> Bool = { _, _ in true },
        serve: @escaping Call = { _ in }
    ) {
        (self.ticket, self.join, self.serve) = (ticket, join, serve)
    }
}

/// The partitions of a log, each of which can have its own writer.
package struct OutputPartitioning: Sendable {
    /// Returns the number of partitions; it may block on the external system.
    package var count: @Sendable () throws(ConnectorError) -> Int

    /// Replaces `partitions` with the partition of each record from `first` on, which is -1 if any partition may get it.
    package var assign: @Sendable (OutputBlock, _ first: Int, _ count: Int, _ partitions: inout [Int32]) -> Void

    /// Returns the number of partitions among which the job chooses during this run; it is nil unless the job chooses.
    package var availableCount: (@Sendable () throws(ConnectorError) -> Int)?

    package init(
        count: @escaping @Sendable () throws(ConnectorError) -> Int,
        assign: @escaping @Sendable (OutputBlock, Int, Int, inout [Int32]) -> Void
    ) {
        (self.count, self.assign) = (count, assign)
    }

    /// Describes a chosen partition that a topic with `count` partitions does not have.
    package static func absence(of partition: Int64, among count: Int) -> String {
        let existing = count == 1 ? "only partition 0" : "the partitions 0 to \(count - 1)"
        return "partition \(partition) does not exist, because the topic had \(existing) when the job started; choose "
            + "another partition, or add partitions to the topic and restart the job"
    }
}

/// The partitions of one writer, which are those whose number divided by the number of writers leaves its index.
package struct WriterPartitions: Hashable, Sendable {
    package let writer: Int
    package let writerCount: Int
    package let partitionCount: Int

    package init(writer: Int, writerCount: Int, partitionCount: Int) {
        (self.writer, self.writerCount, self.partitionCount) = (writer, writerCount, partitionCount)
    }

    /// Returns one of the writer's partitions, and the next one for the next turn.
    package func partition(inTurn turn: Int) -> Int {
        let count = (self.partitionCount - self.writer + self.writerCount - 1) / self.writerCount
        return count > 0 ? self.writer + turn % count * self.writerCount : turn % self.partitionCount
    }
}

/// The check whether a worker can store files that the stream's manager will commit.
package struct DeliveryStaging: Sendable {
    /// Returns a text that identifies the destination; it may block on the external system.
    package var ticket: @Sendable () throws(ConnectorError) -> String

    /// Returns whether this process reaches the destination with that text; it may block too.
    package var reaches: @Sendable (_ ticket: String) throws(ConnectorError) -> Bool

    package init(
        ticket: @escaping @Sendable () throws(ConnectorError) -> String,
        reaches: @escaping @Sendable (String) throws(ConnectorError) -> Bool
    ) {
        (self.ticket, self.reaches) = (ticket, reaches)
    }
}

/// The records of a checkpoint that other processes stage while a delivery stages its own.
package struct StagedParts {
    package let start: (_ ticket: String) throws(ConnectorError) -> Void

    /// Waits for the other processes, and returns their receipts.
    package let finish: () throws(ConnectorError) -> [String]

    package init(
        start: @escaping (String) throws(ConnectorError) -> Void,
        finish: @escaping () throws(ConnectorError) -> [String]
    ) {
        (self.start, self.finish) = (start, finish)
    }
}
