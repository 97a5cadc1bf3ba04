import Environment
import Platform
import Storage
import Testing
import WorkerService

struct CheckpointHoldTests {
    @Test(arguments: [700, UInt32.max])
    func `a stream takes a hold once, with its duration`(milliseconds: UInt32) throws {
        let scratch = try LocalScratchSpace().makeDirectory(in: LocalScratchSpace.standardDirectory)
        defer { extendLifetime(scratch) }
        let store = DiskCheckpointStore(disk: LocalDisk(), directory: scratch.path)
        if milliseconds == .max { store.requestHold() } else { store.requestHold(milliseconds: milliseconds) }

        #expect(store.takeHoldMilliseconds() == milliseconds)
        #expect(store.takeHoldMilliseconds() == nil)
    }
}
