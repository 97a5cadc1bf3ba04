/// The decoded state of one key, whose large collections grow in place.
///
/// A new state shares its unchanged parts with the old one. Nothing that it contains is overwritten, so a failed call
/// changes nothing.
final class DecodedState {
    fileprivate struct Entry {
        let value: Value
        var encodedBytes: Int
        var height: Int16 = 0
        var partCount: Int32 = 0
    }

    let number: Int

    /// The key, in the encoding of its stage.
    let key: [UInt8]
    private(set) var value: Value = .nil
    private(set) var writeCount: Int = 0

    /// The memory use that its stage has counted.
    var countedBytes: Int = 0
    private var arena: Arena
    private var initialBytes: Int = 0
    private var maps: [MapVersions] = []

    /// The number of maps whose entries are replaced without a copy.
    private static var mapLimit: Int { 8 }

    static var encodedBytesLimit: Int { 16 << 20 }

    /// The size of the tag and the length that precede a nested string or collection in the encoding.
    private static var prefixBytes: Int { 5 }

    init?(_ value: Value, number: Int, key: [UInt8], limitBytes: Int) {
        (self.number, self.key) = (number, key)
        self.arena = Arena(limitBytes: limitBytes, firstBytes: 4 << 10, isCompact: true)
        guard let copy = self.add(value) else { return nil }
        (self.value, self.initialBytes) = (copy, self.arena.usedBytes)
    }

    /// An estimate of the memory use, including the unused part of the arena.
    var byteCount: Int { self.arena.usedBytes + self.arena.usedBytes / 4 + (4 << 10) + self.key.count }

    /// Whether most of the memory may be garbage, which only decoding the state again removes.
    var isWorn: Bool { self.maps.reduce(self.arena.usedBytes) { $0 - $1.byteCount } > 4 * self.initialBytes }

    static func owner(of buffer: CollectionBuffer) -> DecodedState? {
        guard let address = unsafe UnsafeRawPointer(bitPattern: buffer.header.owner) else { return nil }
        return unsafe Unmanaged<DecodedState>.fromOpaque(address).takeUnretainedValue()
    }

    /// Copies the new parts of a state, or returns nil if it is no collection, cannot be encoded or does not fit.
    func add(_ state: Value) -> Value? {
        state.isCollection ? self.add(state, depth: 0, isRetained: false)?.value : nil
    }

    /// Makes a value that has been added since the last commit the state.
    func commit(_ value: Value) {
        for index in self.maps.indices.reversed() where !self.maps[index].commit(write: self.write) {
            self.maps.remove(at: index)
        }
        (self.value, self.writeCount) = (value, self.writeCount + 1)
    }

    private var write: UInt8 { UInt8(truncatingIfNeeded: self.writeCount) }

    /// Appends an element or entry to one of the state's buffers, which must have spare capacity.
    func append(_ first: Value, _ second: Value, to buffer: CollectionBuffer) -> Value? {
        guard self.fits(Entry(buffer)), let first = self.add(part: first), let second = self.add(part: second) else {
            return nil
        }
        buffer.header.encodedBytes += first.encodedBytes + (buffer.value.has(.map) ? second.encodedBytes : 0)
        buffer.header.partCount += first.partCount + second.partCount + (buffer.value.has(.map) ? 2 : 1)
        buffer.header.height = max(buffer.header.height, first.height + 1, second.height + 1)
        return buffer.append(first.value, second.value)
    }

    /// Returns a version of one of the state's maps in which the entry at `position` has another value.
    ///
    /// `isPrivate` means that the caller has received the map from this method, and does not use it again.
    func replace(at position: Int, with value: Value, in map: Value, isPrivate: Bool) -> Value? {
        guard let source = CollectionBuffer(of: map), source.header.count == map.count, !source.header.isRetained,
            self.fits(Entry(source)), let old = self.add(part: map.pairs[2 * position + 1]),
            let new = self.add(part: value), let index = self.indexOfVersions(after: source),
            isPrivate || self.maps[index].advance(in: &self.arena)
        else { return nil }
        self.maps[index].replace(at: position, with: new.value)
        let buffer: CollectionBuffer = self.maps[index].newest
        buffer.header.encodedBytes += new.encodedBytes - old.encodedBytes
        buffer.header.partCount += new.partCount - old.partCount
        (buffer.header.height, buffer.header.isRetained) = (max(buffer.header.height, new.height + 1), false)
        return buffer.value
    }

    private func indexOfVersions(after buffer: CollectionBuffer) -> Int? {
        if let index = self.maps.firstIndex(where: { $0.newest == buffer }) { return index }
        self.maps.removeAll { $0.contains(buffer) }
        guard self.maps.count < Self.mapLimit else { return nil }
        self.maps.append(MapVersions(buffer))
        return self.maps.count - 1
    }

    private func add(part: Value) -> Entry? { self.add(part, depth: 1, isRetained: true) }

    private func contains(_ value: Value, byteCount: Int) -> Bool {
        self.arena.isCollected(value.bits) && self.arena.isCollected(value.bits + UInt64(max(byteCount - 1, 0)))
    }

    /// Adds a value; `isRetained` means that it is a part of a buffer, which later writes do not examine.
    private func add(_ value: Value, depth: Int, isRetained: Bool) -> Entry? {
        if value.isScalar { return Entry(value: value, encodedBytes: value.isNumber ? 9 : 1) }
        if value.isText || value.has(.longInteger) {
            let copy: Value? =
                self.contains(value, byteCount: value.count)
                ? value : self.arena.makeText(value.tag, copying: value.text)
            return copy.map { Entry(value: $0, encodedBytes: Self.prefixBytes + value.count) }
        }
        guard value.isCollection, depth <= ValueWalk.depthLimit else { return nil }
        guard let buffer = CollectionBuffer(of: value), buffer.header.owner != 0 else {
            return self.add(collection: value, depth: depth, isRetained: isRetained)
        }
        buffer.header.lastWrite = self.write
        if isRetained || buffer.header.count != value.count { buffer.header.isRetained = true }
        guard buffer.header.count == value.count else {
            return self.add(collection: value, depth: depth, isRetained: true)
        }
        let entry = Entry(buffer)
        return self.fits(entry) && depth + Int(entry.height) - 1 <= ValueWalk.depthLimit ? entry : nil
    }

    /// Returns whether a value can be stored, and easily decoded after a checkpoint, which copies its shared parts.
    private func fits(_ entry: Entry) -> Bool {
        entry.encodedBytes <= Self.encodedBytesLimit
            && Int(entry.partCount) * MemoryLayout<Value>.stride <= self.arena.limitBytes / 4
    }

    private func add(collection: Value, depth: Int, isRetained: Bool) -> Entry? {
        let parts: Elements = collection.parts
        var (copy, buffer): (Value, CollectionBuffer?) = (collection, nil)
        if !self.contains(collection, byteCount: parts.count * MemoryLayout<Value>.stride) {
            if collection.count >= CollectionBuffer.minimumCount {
                buffer = CollectionBuffer(copying: collection, capacity: 2 * collection.count, in: &self.arena)
            }
            guard
                let space = buffer?.value ?? self.arena.makeElements(parts.count).map({ Value(collection.tag, of: $0) })
            else { return nil }
            copy = space
        }
        var entry = Entry(value: copy, encodedBytes: Self.prefixBytes, height: 1)
        for index in 0..<parts.count {
            guard let part = self.add(parts[index], depth: depth + 1, isRetained: isRetained || buffer != nil) else {
                return nil
            }
            copy.parts[index] = part.value
            (entry.encodedBytes, entry.height) = (
                entry.encodedBytes + part.encodedBytes, max(entry.height, part.height + 1)
            )
            entry.partCount += part.partCount + 1
            guard self.fits(entry) else { return nil }
        }
        guard let buffer else { return entry }
        buffer.header.owner = UInt(bitPattern: unsafe Unmanaged.passUnretained(self).toOpaque())
        (buffer.header.encodedBytes, buffer.header.height) = (entry.encodedBytes, entry.height)
        (buffer.header.partCount, buffer.header.isRetained) = (entry.partCount, isRetained)
        buffer.header.lastWrite = self.write
        return entry
    }

    func encode(into buffer: inout ByteBuffer) {
        buffer.removeAll()
        guard (try? ValueCodec.encode(self.value, into: &buffer)) != nil else {
            preconditionFailure("a decoded state accepts only values that can be encoded")
        }
    }
}

extension DecodedState.Entry {
    fileprivate init(_ buffer: CollectionBuffer) {
        let header: CollectionBuffer.Header = buffer.header
        self.init(
            value: buffer.value,
            encodedBytes: header.encodedBytes,
            height: header.height,
            partCount: header.partCount
        )
    }
}
