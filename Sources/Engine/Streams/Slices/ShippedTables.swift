internal import WireFormat

/// Tables of slices on their way to a subtask in the same process, which takes them as they are where it has none yet.
///
/// Isolation: one owner at a time, as ``RecordBatch``; whoever sends it forgets its tables.
package final class ShippedTables {
    struct Slice {
        let start: Int64
        let box: SliceBox
    }

    private(set) var slices: [Slice] = []

    /// Bytes of the tables, and keys in them.
    package private(set) var byteCount = 0
    package private(set) var rowCount = 0

    init() {}

    func append(_ box: SliceBox, slice start: Int64) {
        self.slices.append(Slice(start: start, box: box))
        self.byteCount += box.table.bytes
        self.rowCount += box.table.keyCount
    }

    /// The same as rows, for whoever isn't in this process: the next run, for instance.
    package var elements: [StreamElement] {
        var elements: [StreamElement] = []
        var buffer = ByteBuffer()
        for slice in self.slices {
            let one = Routing(keyGroupCount: 1, partitionCount: 1, subtaskCount: 1)
            var rows = RowOutput(routing: one, batchBytes: CompiledJob.batchBytes)
            slice.box.table.appendRows(to: &rows, through: &buffer)
            rows.flush()
            for batch in rows.takeReady() { elements.append(.slice(slice.start, batch.batch)) }
        }
        return elements
    }
}
