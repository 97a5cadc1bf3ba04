internal import Columns
internal import JobsCore
internal import QueryEngine
internal import QueryPlan
internal import WireFormat
internal import WorkerService

/// A serialiser that sends an edge's batches to other processes.
///
/// Each batch becomes one row of a `RecordBatch`. The first key word holds the producing stage in its upper half and
/// the partition in its lower half. The second key word holds the sort order. The payload is a `PackedBatch` if the
/// partition has ``packedFlag``, and is otherwise in the `BatchCodec` format of earlier releases.
struct EdgeSender {
    /// The size above which a batch is split, so that it fits in the exchange's flow-control windows.
    private static let recordBytesLimit = 256 << 10

    static let packedFlag: UInt64 = 1 << 31

    let stage: Int
    let packsRows: Bool
    let channels: ChannelWriter
    let counters: WorkerCounters

    func send(_ batch: ColumnBatch, partition: Int, channel: Int, order: Int) throws(QueryError) {
        let limit = min(Self.recordBytesLimit, self.channels.batchBytesLimit)
        for record in self.records(of: batch, partition: partition, order: order, limit: limit) {
            self.counters.addShuffled(rows: 0, bytes: Int64(record.count))
            do {
                try self.channels.append(record, to: channel)
            } catch {
                throw QueryError("send-failed", error.message, cause: error.cause == .userError ? .query : .permanent)
            }
        }
        self.counters.addShuffled(rows: Int64(batch.count), bytes: 0)
    }

    /// Encodes a batch as records of at most `limit` bytes each.
    ///
    /// A record that holds a single row may be larger.
    private func records(of batch: ColumnBatch, partition: Int, order: Int, limit: Int) -> [RecordBatch] {
        let (packed, plain) = self.packsRows ? (PackedBatch(batch), nil) : (nil, BatchCodec.encode(batch))
        let payloadBytes = packed?.byteCount ?? plain?.byteCount ?? 0
        let size = RecordBatch.rowBytes(keyBytes: 0, payloadBytes: payloadBytes)
        guard size <= limit || batch.count == 1 else {
            return [0..<batch.count / 2, batch.count / 2..<batch.count].flatMap {
                self.records(of: batch[$0], partition: partition, order: order, limit: limit)
            }
        }
        let record = RecordBatch(form: .value, capacity: size)
        let target = UInt64(self.stage) << 32 | UInt64(partition) | (self.packsRows ? Self.packedFlag : 0)
        let space = unsafe record.append(target, UInt64(order), key: nil, keyBytes: 0, payloadBytes: payloadBytes)
        packed?.write(to: unsafe Cells(space, count: payloadBytes))
        if let plain { unsafe space.copyMemory(from: plain.base, byteCount: payloadBytes) }
        // The padding is transmitted too, so it must not leak old memory contents.
        unsafe (space + payloadBytes).initializeMemory(as: UInt8.self, repeating: 0, count: -payloadBytes & 7)
        return withExtendedLifetime(plain) { [record] }
    }
}

/// A receiver for the batches that other processes send to a subtask.
///
/// It buffers them until the subtask runs.
final class EdgeReceiver {
    private struct OpenWriter {
        let producer: Int
        let order: Int
        let writer: PartitionWriter
    }

    /// The maximum number of writers with partially filled batches.
    ///
    /// Above this limit, the oldest writer is finished.
    private static let openWriterLimit = 8

    private let edges: [Int: Edge]

    /// The producers of ranges, in which rows with equal keys stay in the order of their input.
    var orderedProducers: Set<Int> = []
    private let store: EdgeStore
    private let context: OperatorContext
    private var writers: [OpenWriter] = []

    init(_ inputs: [Edge], into store: EdgeStore, _ context: OperatorContext) {
        self.edges = Dictionary(inputs.flatMap { edge in edge.stages.map { ($0, edge) } }) { first, _ in first }
        self.store = store
        self.context = context
    }

    /// Buffers the rows from producing stages that are still needed, and returns the number of rows buffered.
    func receive(_ records: RecordBatch, isNeeded: (Int) -> Bool) throws(QueryError) -> Int {
        var (offset, rowCount) = (0, 0)
        while offset < records.count {
            let row = unsafe RecordRow(records.base + offset)
            offset += row.size
            let (producer, partition) = (Int(row.a >> 32), Int(row.a & (EdgeSender.packedFlag - 1)))
            guard let edge = self.edges[producer], partition < edge.partitionCount, let order = Int(exactly: row.b)
            else {
                throw QueryError(
                    "damaged-rows",
                    "cannot read intermediate rows: a batch does not belong to any input of its stage",
                    help: "check the disks and the network of the machines that run the query",
                    cause: .transient
                )
            }
            guard isNeeded(producer) else { continue }
            let payload = unsafe Columns.Bytes(row.payload, count: row.payloadBytes)
            let (storages, isPacked) = (edge.types.map(\.storage), row.a & EdgeSender.packedFlag != 0)
            let batch =
                isPacked ? try PackedBatch.decode(payload, as: storages) : try BatchCodec.decode(payload, as: storages)
            // An edge that does not preserve order needs just one writer per producer.
            let isOrdered = edge.partitionCount == 1 || self.orderedProducers.contains(producer)
            try self.writer(for: edge, producer, order: isOrdered ? order : 0).adopt(batch, in: partition)
            rowCount += batch.count
        }
        return rowCount
    }

    /// Moves all rows to the store.
    func finish() throws(QueryError) {
        while !self.writers.isEmpty { try self.finishOldest() }
    }

    private func writer(for edge: Edge, _ producer: Int, order: Int) throws(QueryError) -> PartitionWriter {
        if let open = self.writers.last(where: { $0.producer == producer && $0.order == order }) { return open.writer }
        if self.writers.count == Self.openWriterLimit { try self.finishOldest() }
        let storages = edge.types.map(\.storage)
        let writer = PartitionWriter(storages, keys: [], partitionCount: edge.partitionCount, seed: 0, self.context)
        self.writers.append(OpenWriter(producer: producer, order: order, writer: writer))
        return writer
    }

    private func finishOldest() throws(QueryError) {
        let open = self.writers.removeFirst()
        self.store.add(try open.writer.finish(), stage: open.producer, order: open.order)
    }
}
