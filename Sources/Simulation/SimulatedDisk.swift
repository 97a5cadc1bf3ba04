package import CoreTypes
package import Environment
import Synchronization

/// An in-memory disk that models what survives a power loss.
///
/// Each unsynced sector independently survives, is lost or is torn. Each unsynced directory entry also survives or is
/// lost independently. Durable bytes may be corrupted. After a failed sync, the data stays readable until the power is
/// lost, but no later sync writes it, because Linux marks its pages as clean.
package final class SimulatedDisk: Disk {
    /// The sector size.
    ///
    /// Each sector of an unsynced write independently survives a power loss or is lost.
    package static let sectorBytes = 512

    /// The contents of a file, and the part of them that survives a power loss.
    package struct File {
        package var content: [UInt8] = []
        var durable: [UInt8] = []

        /// The byte range in which the current contents (`content`) may differ from the durable contents (`durable`).
        var changed: Range<Int>?

        package init() {}

        package mutating func write(_ bytes: [UInt8], at offset: Int) {
            let end = offset + bytes.count
            Self.copy(bytes[...], to: offset, of: &self.content)
            let known = self.changed ?? offset..<end
            self.changed = min(known.lowerBound, offset)..<max(known.upperBound, end)
        }

        package mutating func synchronize() {
            guard let changed = self.changed else { return }
            Self.copy(self.content[changed], to: changed.lowerBound, of: &self.durable)
            self.changed = nil
        }

        /// Simulates a failed sync: the kernel stops trying to write the data, but reads still return it.
        mutating func failSynchronizing() { self.changed = nil }

        private static func copy(_ bytes: ArraySlice<UInt8>, to offset: Int, of target: inout [UInt8]) {
            if target.count < offset { target += [UInt8](repeating: 0, count: offset - target.count) }
            if target.count == offset {
                target += bytes
                return
            }
            let inside = bytes.prefix(target.count - offset)
            unsafe target.withUnsafeMutableBytes { buffer in
                unsafe UnsafeMutableRawBufferPointer(rebasing: buffer[offset...]).copyBytes(from: inside)
            }
            target += bytes.dropFirst(inside.count)
        }

        package mutating func losePower(_ random: inout SplitMix64) {
            if let changed = self.changed { self.keepPart(of: changed, &random) }
            self.content = self.durable
            self.changed = nil
        }

        private mutating func keepPart(of changed: Range<Int>, _ random: inout SplitMix64) {
            let size = random.next(in: self.durable.count..<(max(self.durable.count, self.content.count) + 1))
            self.durable += repeatElement(0, count: size - self.durable.count)
            var start = changed.lowerBound / SimulatedDisk.sectorBytes * SimulatedDisk.sectorBytes
            let end = min(changed.upperBound, size)
            while start < end {
                let sector = start..<min(start + SimulatedDisk.sectorBytes, size)
                switch random.next(in: 0..<10) {
                case 0..<5: self.durable.replaceSubrange(sector, with: self.content[sector])
                case 5:
                    let torn = sector.lowerBound..<random.next(in: sector)
                    self.durable.replaceSubrange(torn, with: self.content[torn])
                default: break
                }
                start = sector.upperBound
            }
        }
    }

    fileprivate struct State {
        /// The files, keyed by a number that is stable across renames.
        var files: [Int: File] = [:]
        var fileCount = 0
        var names: [String: Int] = [:]
        var durableNames: [String: Int] = [:]

        /// The file names whose current state (`names`) may differ from their durable state (`durableNames`).
        var changedNames: Set<String> = []
        var failure: EnvironmentError?

        /// The number of disk operations remaining before a power failure, or nil if none is scheduled.
        var callsLeft: Int?

        /// The number of reads remaining before all reads fail, or nil if no failure is scheduled.
        var readsLeft: Int?

        /// The number of file syncs remaining before one sync fails, or nil if no failure is scheduled.
        var syncsLeft: Int?
        static let directory = -1

        mutating func setName(_ name: String, _ number: Int?) {
            self.names[name] = number
            self.changedNames.insert(name)
        }

        mutating func synchronizeNames(_ isIncluded: (String) -> Bool) {
            for name in self.changedNames where isIncluded(name) {
                self.durableNames[name] = self.names[name]
                self.changedNames.remove(name)
            }
        }
    }

    fileprivate let state = Mutex(State())

    package init() {}

    /// An injected error that every disk operation throws until this property is reset to nil.
    package var failure: EnvironmentError? {
        get { self.state.withLock { $0.failure } }
        set { self.state.withLock { $0.failure = newValue } }
    }

    /// Schedules a power failure that interrupts the disk operation following the next `count` calls.
    package func failPower(afterCalls count: Int) { self.state.withLock { $0.callsLeft = count } }

    /// Makes all reads fail after `count` more reads.
    ///
    /// Passing nil makes reads succeed again.
    package func failReads(after count: Int?) { self.state.withLock { $0.readsLeft = count } }

    /// Makes one file sync fail after `count` more syncs.
    ///
    /// Passing nil cancels the failure.
    package func failSync(after count: Int?) { self.state.withLock { $0.syncsLeft = count } }

    /// Simulates a power loss.
    ///
    /// `random` determines which unsynced data survives.
    package func losePower(_ random: inout SplitMix64) {
        self.state.withLock { state in
            state.failure = nil
            state.callsLeft = nil
            for name in state.changedNames.sorted() {
                guard state.names[name] != state.durableNames[name] else { continue }
                if random.chance(percent: 50) {
                    state.names[name] = state.durableNames[name]
                } else {
                    state.durableNames[name] = state.names[name]
                }
            }
            state.changedNames = []
            let named = Set(state.names.values)
            for number in state.files.keys.sorted() {
                if named.contains(number) {
                    state.files[number]?.losePower(&random)
                } else {
                    state.files[number] = nil
                }
            }
        }
    }

    /// Silently modifies the bytes of a file.
    ///
    /// Does nothing if the file does not exist.
    package func change(_ path: String, _ body: (inout [UInt8]) -> Void) {
        self.state.withLock { state in
            guard let number = state.names[path], var file = state.files.removeValue(forKey: number) else { return }
            body(&file.content)
            file.durable = file.content
            file.changed = nil
            state.files[number] = file
        }
    }

    package func content(_ path: String) -> [UInt8]? {
        self.state.withLock { state in state.names[path].flatMap { state.files[$0]?.content } }
    }

    /// The sorted paths of all files.
    package var paths: [String] {
        self.state.withLock { state in state.names.filter { $0.value != State.directory }.keys.sorted() }
    }

    fileprivate func perform<Result>(
        _ body: (inout State) throws(EnvironmentError) -> Result
    ) throws(EnvironmentError) -> Result {
        try self.state.withLock { state throws(EnvironmentError) in
            if let failure = state.failure { throw failure }
            if let left = state.callsLeft {
                guard left > 0 else {
                    throw EnvironmentError("use the disk", reason: .other(code: 5), detail: "the power has failed")
                }
                state.callsLeft = left - 1
            }
            return try body(&state)
        }
    }

    private static func missing(_ attempt: String) -> EnvironmentError {
        EnvironmentError(attempt, reason: .notFound, detail: "No such file or directory (ENOENT)")
    }

    private static func isEntry(_ name: String, of directory: String) -> Bool {
        // Compare bytes for speed, because this runs for every name at every directory sync.
        let rest = name.utf8.dropFirst(directory.utf8.count)
        return rest.first == UInt8(ascii: "/") && !rest.dropFirst().contains(UInt8(ascii: "/"))
            && name.utf8.starts(with: directory.utf8)
    }

    // MARK: Disk

    package func createDirectory(_ path: String) throws(EnvironmentError) {
        try self.perform { state throws(EnvironmentError) in
            guard state.names[path] == nil else { return }
            state.names[path] = State.directory
            state.durableNames[path] = State.directory
        }
    }

    package func createFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        let number = try self.perform { state throws(EnvironmentError) in
            guard state.names[path] == nil else {
                throw EnvironmentError("create '\(path)'", reason: .alreadyExists, detail: "File exists (EEXIST)")
            }
            state.fileCount += 1
            state.files[state.fileCount] = File()
            state.setName(path, state.fileCount)
            return state.fileCount
        }
        return SimulatedFile(path: path, number: number, disk: self)
    }

    package func createUnnamedFile(in directory: String) throws(EnvironmentError) -> any DiskFile {
        throw EnvironmentError(
            "create a file in '\(directory)'",
            reason: .notPermitted,
            detail: "unnamed files are not supported"
        )
    }

    package func openFile(_ path: String) throws(EnvironmentError) -> any DiskFile {
        let number = try self.perform { state throws(EnvironmentError) in
            guard let number = state.names[path], number != State.directory else {
                throw Self.missing("open '\(path)'")
            }
            return number
        }
        return SimulatedFile(path: path, number: number, disk: self)
    }

    package func rename(_ path: String, to newPath: String) throws(EnvironmentError) {
        try self.perform { state throws(EnvironmentError) in
            guard let number = state.names[path] else { throw Self.missing("rename '\(path)'") }
            state.setName(path, nil)
            state.setName(newPath, number)
        }
    }

    package func remove(_ path: String) throws(EnvironmentError) {
        try self.perform { state throws(EnvironmentError) in
            guard state.names[path] != nil else { throw Self.missing("remove '\(path)'") }
            state.setName(path, nil)
        }
    }

    package func list(_ directory: String) throws(EnvironmentError) -> [String] {
        try self.perform { state throws(EnvironmentError) in
            guard state.names[directory] == State.directory else { throw Self.missing("list '\(directory)'") }
            return state.names.keys.filter { Self.isEntry($0, of: directory) }
                .map { String($0.dropFirst(directory.count + 1)) }.sorted()
        }
    }

    package func synchronizeDirectory(_ path: String) throws(EnvironmentError) {
        try self.perform { state throws(EnvironmentError) in
            guard state.names[path] == State.directory else { throw Self.missing("open '\(path)'") }
            state.synchronizeNames { Self.isEntry($0, of: path) }
        }
    }
}

private final class SimulatedFile: DiskFile {
    let path: String
    private let number: Int
    private let disk: SimulatedDisk

    init(path: String, number: Int, disk: SimulatedDisk) {
        self.path = path
        self.number = number
        self.disk = disk
    }

    var size: Int64 {
        get throws(EnvironmentError) {
            try self.disk.perform { state throws(EnvironmentError) in
                Int64(state.files[self.number]?.content.count ?? 0)
            }
        }
    }

    func append(_ bytes: UnsafeRawBufferPointer) throws(EnvironmentError) {
        try unsafe self.write(bytes, at: self.size)
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws(EnvironmentError) {
        let copy = unsafe Array(bytes)
        try self.disk.perform { state throws(EnvironmentError) in
            state.files[self.number]?.write(copy, at: Int(offset))
        }
    }

    func discard(_ range: Range<Int64>) {}

    func read(at offset: Int64, into buffer: UnsafeMutableRawBufferPointer) throws(EnvironmentError) -> Int {
        let limit = buffer.count
        let bytes = try self.disk.perform { state throws(EnvironmentError) in
            if let left = state.readsLeft {
                guard left > 0 else {
                    throw EnvironmentError(
                        "read '\(self.path)'",
                        reason: .other(code: 5),
                        detail: "Input/output error (EIO)"
                    )
                }
                state.readsLeft = left - 1
            }
            return Array((state.files[self.number]?.content ?? []).dropFirst(Int(offset)).prefix(limit))
        }
        unsafe buffer.copyBytes(from: bytes)
        return bytes.count
    }

    func synchronize() throws(EnvironmentError) {
        try self.disk.perform { state throws(EnvironmentError) in
            guard state.syncsLeft == 0 else {
                state.syncsLeft = state.syncsLeft.map { $0 - 1 }
                state.files[self.number]?.synchronize()
                return
            }
            state.syncsLeft = nil
            state.files[self.number]?.failSynchronizing()
            let detail = "Input/output error (EIO)"
            throw EnvironmentError("make '\(self.path)' durable", reason: .other(code: 5), detail: detail)
        }
    }
}
