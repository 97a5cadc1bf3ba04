internal import Columns
internal import RowState

/// The changes that a ``NetChangeSink`` has moved to a scratch file, partitioned by key.
///
/// A record has three 64-bit integers, which are the row's length, weight and sequence number, followed by the row.
struct PartitionedChanges {
    private static var partitionCount: Int { 64 }
    private static var headerBytes: Int { 24 }

    /// The number of writes after which further changes stay with the sink, which bounds the list of segments.
    private static var writeLimit: Int { 512 }

    private var file: (any ScratchFile)?
    private var fileBytes = 0
    private var writeCount = 0

    /// The ranges of the file that each partition occupies.
    private var segments: [[Range<Int>]] = []

    var isEmpty: Bool { self.segments.isEmpty }
    var isFull: Bool { self.writeCount >= Self.writeLimit }

    /// Writes all rows with a weight, or returns false and keeps none of them if the file cannot be written.
    mutating func write(
        _ table: KeyTable,
        _ sums: [NetChangeSink.Sum],
        _ context: StreamContext,
        keyHash: (Bytes) -> UInt64
    ) -> Bool {
        var partitions = [[UInt32]](repeating: [], count: Self.partitionCount)
        for number in sums.indices where sums[number].weight != 0 {
            partitions[Int(keyHash(table[number]) % UInt64(Self.partitionCount))].append(UInt32(number))
        }
        var (records, ranges) = (ByteRows(), [Range<Int>]())
        do {
            let file = try self.file ?? context.makeScratchFile()
            self.file = file
            for numbers in partitions {
                records.removeAll()
                for number in numbers { Self.append(table[Int(number)], sums[Int(number)], to: &records) }
                if !records.isEmpty {
                    try unsafe file.write(records.heap.bytes[0..<records.contentBytes].raw, at: Int64(self.fileBytes))
                }
                ranges.append(self.fileBytes..<self.fileBytes + records.contentBytes)
                self.fileBytes += records.contentBytes
            }
        } catch {
            // The rows still fit in the memory limit, so a full disk must not fail the job.
            self.writeCount = Self.writeLimit
            return false
        }
        self.writeCount += 1
        self.segments.update(count: Self.partitionCount, filling: []) { segments in
            for (partition, range) in ranges.enumerated() where !range.isEmpty { segments[partition].append(range) }
        }
        return true
    }

    /// Removes a segment and passes its rows to `add`, or returns false at the end of a partition.
    mutating func read(_ add: (Bytes, NetChangeSink.Sum) throws(QueryError) -> Void) throws(QueryError) -> Bool {
        guard let range = self.segments[self.segments.count - 1].popLast() else {
            self.segments.removeLast()
            return false
        }
        let buffer = Buffer(byteCount: range.count)
        defer { extendLifetime(buffer) }
        do {
            try unsafe self.file?.read(into: .init(start: buffer.base, count: range.count), at: Int64(range.lowerBound))
        } catch { throw QueryError(.scratchFile("\(error)")) }
        var rest = buffer.bytes
        while rest.count > 0 {
            guard rest.count >= Self.headerBytes, rest.word(at: 0) <= UInt64(rest.count - Self.headerBytes) else {
                throw QueryError(.scratchFile("the scratch file has been damaged"))
            }
            let end = Self.headerBytes + Int(rest.word(at: 0))
            let (weight, sequence) = (Int64(bitPattern: rest.word(at: 8)), Int64(bitPattern: rest.word(at: 16)))
            try add(rest[Self.headerBytes..<end], NetChangeSink.Sum(weight: weight, sequence: sequence))
            rest = rest.dropFirst(end)
        }
        return true
    }

    private static func append(_ row: Bytes, _ sum: NetChangeSink.Sum, to records: inout ByteRows) {
        let space = unsafe records.reserve(self.headerBytes + row.count)
        unsafe space.storeBytes(of: (Int64(row.count), sum.weight, sum.sequence), as: (Int64, Int64, Int64).self)
        unsafe (space + self.headerBytes).copyMemory(from: row.base, byteCount: row.count)
        records.commit(self.headerBytes + row.count)
    }
}
