import Engine
import EngineTestKit
import Storage
import WireFormat

/// Reads the input as a block of a stage's history, and as one of its waiting records.
func readBlocks(_ input: [UInt8]) {
    unsafe (input + [0]).withUnsafeBufferPointer { buffer in
        guard let start = buffer.baseAddress else { return }
        let (block, key) = unsafe (
            Bytes(start: start, count: input.count), Bytes(start: start, count: min(input.count, 1))
        )
        try? readHistory(block, BlockOwner(bytes: key, hash: 0))
        try? readWaitingRecords(block)
    }
}

private func makeStore() -> RowBlockStore {
    RowBlockStore(name: "blocks", subtask: 0, parallelism: 1, budgetBytes: 1 << 20, disk: MemoryDisk(), directory: nil)
}

/// Replaces the value of each key group's first block.
private func replaceBlocks(in store: RowBlockStore, with block: Bytes) throws {
    store.settle(1, isStored: true)
    for group in store.groups {
        let owner = unsafe BlockOwner(bytes: Bytes(start: block.start, count: 0), hash: UInt64(group) << 57)
        store.open(owner, from: nil, to: nil)
        if let entry = try store.next()?.entry { try store.put(owner, entry, block, time: nil) }
    }
}

private func readHistory(_ block: Bytes, _ key: BlockOwner) throws {
    let store: RowBlockStore = makeStore()
    let history = LateHistory(bytesLimit: 1 << 20, stateBytes: 1 << 20, fingerprint: 0) { _, _ in store }
    try history.append(key, time: 0) { _ in }
    _ = try history.freeze(1, firstIndex: 0)
    try replaceBlocks(in: store, with: block)
    history.find(key, times: Int64.min...Int64.max)
    while let row = try history.next() { precondition(row.payload.count <= block.count, "a row exceeds its block") }
}

private func readWaitingRecords(_ block: Bytes) throws {
    let store: RowBlockStore = makeStore()
    let sorter = RecordSorter(by: .eventTime, budgetBytes: 1 << 20) { _, _ in store }
    let batch = RecordBatch(form: .states, capacity: 256)
    unsafe batch.append(1, 1, key: nil, keyBytes: 0, payloadBytes: 12).initializeMemory(
        as: UInt8.self,
        repeating: 0,
        count: 12
    )
    try sorter.add(batch)
    _ = try sorter.freeze(1, firstIndex: 0)
    try replaceBlocks(in: store, with: block)
    while let rows = try sorter.next(through: .last) {
        precondition(rows.count <= block.count, "rows exceed their block")
    }
}
