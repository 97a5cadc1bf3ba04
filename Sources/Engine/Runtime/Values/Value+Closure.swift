internal import FluentSyntax

/// Access to closure objects, which consist of a header followed by the captured values.
///
/// | bytes | header field                                                                  |
/// | ----: | ----------------------------------------------------------------------------- |
/// |     4 | the index of the function in its program                                      |
/// |     4 | the length of the name given by `define`, or 0 if the closure is anonymous    |
/// |     8 | the address of that name in the program's memory                              |
///
/// A decoded function is a *reference by name*: it has no index, and its only captured value is the name. The virtual
/// machine resolves the name at call time, so the reference stays valid across versions of the program.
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
    var isNameReference: Bool { self.has(.function) && self.closureFunction == Self.noFunction }

    /// The name of a closure, or nil if it is anonymous.
    var closureName: Bytes? {
        if self.isNameReference { return self.closureCaptures[0].text }
        let count = Int(unsafe self.address.load(fromByteOffset: 4, as: UInt32.self))
        let bits = unsafe self.address.load(fromByteOffset: 8, as: UInt64.self)
        return count == 0 ? nil : Value(.string, bits: bits, count: count).text
    }

    /// The name of a closure or builtin, or nil for an anonymous closure or any other value.
    var functionName: String? {
        self.has(.builtin) ? self.builtin.name : self.has(.function) ? self.closureName?.string : nil
    }

    /// Allocates a closure, or returns nil if the arena is full.
    ///
    /// The caller must initialise the captured values. `name` is either nil or a string that lives as long as the
    /// program.
    @inline(__always)
    static func closure(
        of function: UInt32,
        named name: Value = .nil,
        capturing count: Int,
        in arena: inout Arena
    )
        -> Value?
    {
        guard let space = unsafe arena.allocate(Self.closureHeaderBytes + count * MemoryLayout<Value>.stride) else {
            return nil
        }
        unsafe space.storeBytes(of: function, as: UInt32.self)
        unsafe space.storeBytes(of: UInt32(truncatingIfNeeded: name.count), toByteOffset: 4, as: UInt32.self)
        unsafe space.storeBytes(of: name.bits, toByteOffset: 8, as: UInt64.self)
        return Value(.function, bits: UInt64(UInt(bitPattern: space)), count: count)
    }

    /// Allocates a by-name function reference, or returns nil if the arena is full.
    static func function(named name: Value, in arena: inout Arena) -> Value? {
        arena.makeElements(2).map { self.function(named: name, in: $0) }
    }

    /// Builds a by-name function reference in `space`, which must have capacity for two values.
    static func function(named name: Value, in space: Elements) -> Value {
        (space[0], space[1]) = (.nil, name)
        unsafe UnsafeMutableRawPointer(space.start).storeBytes(of: Self.noFunction, as: UInt32.self)
        return Value(.function, bits: UInt64(UInt(bitPattern: unsafe space.start)), count: 1)
    }
}
