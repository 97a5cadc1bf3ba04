internal import FluentSyntax

/// A closure object: a header, then the captured values.
///
/// | bytes | hold                                                                          |
/// | ----: | ----------------------------------------------------------------------------- |
/// |     4 | the number of the function in its program                                     |
/// |     4 | the length of the name that `define` has given it; 0 without one              |
/// |     8 | the address of that name, in the memory of the program                        |
///
/// A function that was decoded is *only a name*: it has no number, and the name is its one captured value. A machine looks it
/// up when it is called, so it outlasts the version of the program that has written it.
extension Value {
    static let closureHeaderBytes = 16
    private static let noFunction = UInt32.max

    var closureFunction: Int {
        Int(unsafe self.address.loadUnaligned(as: UInt32.self))
    }

    @inline(__always)
    var closureCaptures: Elements {
        let start = unsafe UnsafeMutableRawPointer(mutating: self.address) + Self.closureHeaderBytes
        return unsafe Elements(start: start.assumingMemoryBound(to: Value.self), count: self.count)
    }

    @inline(__always)
    var isOnlyName: Bool { self.has(.function) && self.closureFunction == Self.noFunction }

    /// Of a closure; nil where it has none.
    var closureName: Bytes? {
        if self.isOnlyName { return self.closureCaptures[0].text }
        let count = Int(unsafe self.address.load(fromByteOffset: 4, as: UInt32.self))
        let bits = unsafe self.address.load(fromByteOffset: 8, as: UInt64.self)
        return count == 0 ? nil : Value(.string, bits: bits, count: count).text
    }

    /// Of a closure or a builtin; nil for a closure without one, and for other values.
    var functionName: String? {
        self.has(.builtin) ? self.builtin.name : self.has(.function) ? self.closureName?.string : nil
    }

    /// A closure whose captured values the caller fills in; nil where the arena is full.
    ///
    /// `name`: A text that lasts as long as the program, or nil.
    @inline(__always)
    static func closure(
        of function: UInt32,
        named name: Value = .nil,
        capturing count: Int,
        in arena: inout Arena
    )
        -> Value?
    {
        guard let room = unsafe arena.allocate(Self.closureHeaderBytes + count * MemoryLayout<Value>.stride) else {
            return nil
        }
        unsafe room.storeBytes(of: function, as: UInt32.self)
        unsafe room.storeBytes(of: UInt32(truncatingIfNeeded: name.count), toByteOffset: 4, as: UInt32.self)
        unsafe room.storeBytes(of: name.bits, toByteOffset: 8, as: UInt64.self)
        return Value(.function, bits: UInt64(UInt(bitPattern: room)), count: count)
    }

    /// The function that is only this text; nil where the arena is full.
    static func function(named name: Value, in arena: inout Arena) -> Value? {
        let function = self.closure(of: Self.noFunction, capturing: 1, in: &arena)
        function?.closureCaptures[0] = name
        return function
    }
}
