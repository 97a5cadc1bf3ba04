package import ConnectorKit
internal import CoreTypes
internal import Engine
package import JobsCore
package import Storage

/// A command from the manager of a stream to a worker that runs some of its subtasks.
package enum StreamWorkerCommand: Hashable, Sendable {
    /// Create the subtasks, then reply with `opened`.
    case open(StreamOpening)
    /// Connect to the other workers, which are all ready, and start the subtasks.
    case begin([WorkerAddress])
    case post(StreamMessageToSource, to: Int)
    case settle(Int64, isStored: Bool)
    case unalign(Int64)
    /// The lowest event time of each source subtask, for watermark alignment.
    case alignSources([Int64])
    /// Send a piece of a subtask's state snapshot.
    case encode(StateRequest)
    /// The manager has consumed the given number of bytes of state.
    case stateTaken(Int)
    case reply(UInt64, StreamWorkerReply)
    /// A writer may have space again, or a flush may have finished.
    case wake(writer: Int)
    /// A request with a number, which only a worker that was opened with a ``SharingPlan`` receives.
    case call(UInt64, MemberCall)
    /// The shares of the newest checkpoint are on the same nodes as those of this one.
    case placed(StreamCheckpoint)
    /// Reply with the sampled records; it requires ``JobCatalog/sectionsVersion``.
    case sample(SampleRequest)
    case cancel
}

/// The information that a worker needs to create its share of a stream's subtasks.
package struct StreamOpening: Hashable, Sendable {
    /// The checkpoint to restore from.
    package struct State: Hashable, Sendable {
        /// The manifest of the checkpoint.
        package var manifest: [UInt8]

        /// The directory of the checkpoint on the manager's disk.
        package var directory: String
        package var lost: [String]
        package var isContinued: Bool
    }

    package struct Sink: Hashable, Sendable {
        package var sink: WrittenOutput.Sink
        package var form: OutputForm

        package init(_ sink: WrittenOutput.Sink, form: OutputForm) {
            self.sink = sink
            self.form = form
        }
    }

    package var share: StreamShare
    package var state: State?
    package var watermark = WatermarkTracker.none
    package var stageWatermarks: [String: Int64] = [:]
    package var lastNumber: Int64 = 0

    /// All sinks that the subtasks write to.
    package var sinks: [Sink] = []

    /// The plan by which the worker writes its own state and output, or nil if it sends them to the manager.
    package var sharing: SharingPlan?

    package init(share: StreamShare) {
        self.share = share
    }
}

/// A request for one piece of a subtask's state snapshot.
package struct StateRequest: Hashable, Sendable {
    package var number: UInt64
    package var checkpoint: Int64
    package var subtask: StreamSubtaskID

    /// The index of the piece in the subtask's snapshot for that checkpoint.
    package var piece: Int
}

/// A request from a worker to its stream's manager, which has the manifests and commits the output.
package enum StreamWorkerRequest: Hashable, Sendable {
    case fileSize(String)
    case read(String, offset: Int64, count: Int)
    case makeWriter(Int, WrittenOutput.Sink, subtask: Int, SinkContent)
    case write(Int, SentRecords)
    case flush(Int)
    case endEpoch(Int, Int64)
    case close(Int)
    /// A message for ``WriterSharing/serve``.
    case serve(WrittenOutput.Sink, [UInt8])
    /// A call of ``SinkCapabilities/hasKey``; it requires ``JobCatalog/historyVersion``.
    case hasKey(WrittenOutput.Sink)
}

package enum StreamWorkerReply: Hashable, Sendable {
    case number(Int64)
    case bytes([UInt8])
    case texts([String])
    case failure(SentFailure)
}

/// The wire form of a ``ConnectorError``: its domain and message.
package struct SentFailure: Error, Hashable, Sendable {
    package var domain: ConnectorError.Domain
    package var message: String

    package init(_ error: ConnectorError) {
        self.domain = error.domain
        self.message = error.message
    }

    package init(_ domain: ConnectorError.Domain, _ message: String) {
        self.domain = domain
        self.message = message
    }

    var error: ConnectorError { ConnectorError(self.domain, retry: .never, self.message) }
}

/// A range of records from an ``OutputBlock``, encoded as ``RecordEntries`` for transmission.
package struct SentRecords: Hashable, Sendable {
    let count: Int
    let bytes: [UInt8]

    /// Encodes the records starting at index `first`, up to about `bytesLimit` bytes.
    init(_ block: OutputBlock, from first: Int, bytesLimit: Int) {
        var bytes: [UInt8] = []
        var index = first
        while index < block.count, bytes.count < bytesLimit {
            RecordEntries.append(index, of: block, to: &bytes)
            index += 1
        }
        self.init(count: index - first, bytes: bytes)
    }

    init(count: Int, bytes: [UInt8]) {
        self.count = count
        self.bytes = bytes
    }

    /// Decodes the records into an empty block, and throws unless there are exactly `count` complete records.
    package func fill(_ block: OutputBlock) throws(RecordEntries.Truncated) {
        var entries = RecordEntries.Reader(self.bytes)
        while try entries.next(into: block) {}
        guard block.count == self.count else { throw RecordEntries.Truncated() }
    }
}

extension RestoredState {
    /// The information that another process needs to read this restored state.
    var sent: StreamOpening.State {
        StreamOpening.State(
            manifest: Array(self.manifest.text.utf8),
            directory: self.directory,
            lost: self.lost.sorted(),
            isContinued: self.isContinued
        )
    }
}
