/// The slices that have left the last of their windows.
struct ClosedSlices {
    var slices: [LayeredSlice] = []
    /// The next layer of the last slice, and its next partition if it is on disk.
    fileprivate var layer: Int = 0
    fileprivate var partition: Int = 0
}

/// The reading of slices for the history and for corrections.
extension SlicedWindows {
    /// Returns the next table of a closed slice, which is one partition if the slice is on disk.
    mutating func takeClosedTable() throws(EngineError) -> KeptSlice? {
        let layout: WindowLayout = self.layout
        while let last = self.closed.slices.indices.last {
            do { try self.closed.slices[last].unpack({ SliceBox(layout) }, arena: &self.arena) } catch {
                throw Self.corrupt(error)
            }
            let slice: LayeredSlice = self.closed.slices[last]
            guard self.closed.layer < slice.layers.count else {
                self.closed.slices.removeLast()
                self.closed.layer = 0
                continue
            }
            switch slice.layers[self.closed.layer].content {
            case .table(let box):
                self.closed.layer += 1
                return KeptSlice(start: slice.start, box: box)
            case .spilled(let table):
                let box = SliceBox(layout)
                try table.merge(partition: self.closed.partition, into: &box.table, arena: &self.arena)
                self.closed.partition = (self.closed.partition + 1) % SpilledTable.partitionCount
                if self.closed.partition == 0 { self.closed.layer += 1 }
                return KeptSlice(start: slice.start, box: box)
            }
        }
        return nil
    }

    /// Returns a key's encoded states in each layer of the slices that start at the given times, oldest first.
    mutating func states(
        of key: StateKey,
        in times: ClosedRange<Int64>
    ) throws(EngineError) -> [(start: Int64, states: [UInt8])] {
        var found: [(start: Int64, states: [UInt8])] = []
        var buffer = ByteBuffer()
        for position in self.slices.positions(from: times.lowerBound, to: times.upperBound + 1) {
            try self.unpack(position)
            for layer in self.slices.all[position].layers {
                let box: SliceBox = layer.box ?? self.makeBox()
                if case .spilled(let table) = layer.content {
                    try unsafe table.merge(key.words, longKey: key.longKey, into: box, arena: &self.arena)
                }
                guard let states = unsafe box.table.existingStates(of: key.words, longKey: key.longKey) else {
                    continue
                }
                buffer.removeAll()
                unsafe box.table.encode(states, into: &buffer)
                found.append((self.slices.all[position].start, buffer.bytes.array))
            }
        }
        return found
    }
}
