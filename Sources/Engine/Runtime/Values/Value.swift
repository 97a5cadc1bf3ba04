/// A non-owning, 16-byte representation of a FluentAI value, as stored in registers, columns and collections.
///
/// | word   | bits   | holds                                                                              |
/// | ------ | -----: | ---------------------------------------------------------------------------------- |
/// | `bits` | 0…63   | the integer, the float's bit pattern, 0/1 for a boolean, or an address             |
/// | `meta` | 0…7    | ``Tag``                                                                            |
/// |        | 8…15   | 1 if a collection has a ``CollectionBuffer``, otherwise 0                          |
/// |        | 16…63  | length in bytes of text, number of elements of a collection, otherwise 0           |
///
/// Strings, symbols and keywords point to UTF-8 bytes in an input block, a program's constants or an ``Arena``. The
/// holder of the value must keep that memory alive. Invalid UTF-8 in the input is preserved unchanged.
@frozen
package struct Value: BitwiseCopyable, Sendable {
    package enum Tag: UInt8, Sendable {
        case `nil` = 0
        case boolean
        case integer
        case float
        case string
        case symbol
        case keyword
        /// A list.
        ///
        /// `bits` is the address of `count` values.
        case list
        /// A map.
        ///
        /// `bits` is the address of `count` key-value pairs in insertion order.
        case map
        /// A set.
        ///
        /// `bits` is the address of `count` values in insertion order.
        case set
        /// A closure.
        ///
        /// `bits` is the address of the virtual machine's closure object.
        case function
        /// A regular expression.
        ///
        /// `bits` is the address of its ``RegexRecord`` in the compiled program.
        case regex
        /// A builtin function.
        ///
        /// `bits` is the raw value of a ``Builtin``.
        case builtin
        /// A host-supplied stream of the values for one key in a reduce function.
        ///
        /// `bits` is the stream's number.
        case stream
        /// A handle to a job, connector or promise.
        ///
        /// `bits` is an index into the host's table.
        case handle
        /// An integer wider than 64 bits.
        ///
        /// `bits` is the address of its ``LongInteger`` digits.
        case longInteger
    }

    package var bits: UInt64
    package var meta: UInt64

    @inline(__always)
    package init(bits: UInt64, meta: UInt64) {
        self.bits = bits
        self.meta = meta
    }

    @inline(__always)
    package init(_ tag: Tag, bits: UInt64, count: Int = 0) {
        self.bits = bits
        self.meta = UInt64(tag.rawValue) | UInt64(truncatingIfNeeded: count) << 16
    }

    package static let `nil` = Value(bits: 0, meta: 0)
    package static let `true` = Value(.boolean, bits: 1)
    package static let `false` = Value(.boolean, bits: 0)

    @inline(__always)
    package init(_ integer: Int64) {
        self.init(.integer, bits: UInt64(bitPattern: integer))
    }

    @inline(__always)
    package init(_ float: Double) {
        self.init(.float, bits: float.bitPattern)
    }

    @inline(__always)
    package init(_ boolean: Bool) {
        self.init(.boolean, bits: boolean ? 1 : 0)
    }

    /// Creates a text value that points to the bytes at `address`.
    @inline(__always)
    package init(_ tag: Tag, text address: UnsafeRawPointer, count: Int) {
        self.init(tag, bits: UInt64(UInt(bitPattern: address)), count: count)
    }

    @inline(__always)
    package var rawTag: UInt8 { UInt8(truncatingIfNeeded: self.meta) }

    @inline(__always)
    package var tag: Tag {
        // Only this type's initialisers write tags, so the raw value is always one of the cases.
        unsafe unsafeBitCast(self.rawTag, to: Tag.self)
    }

    @inline(__always)
    package var count: Int { Int(truncatingIfNeeded: self.meta >> 16) }

    @inline(__always)
    package var integer: Int64 { Int64(bitPattern: self.bits) }

    @inline(__always)
    package var float: Double { Double(bitPattern: self.bits) }

    /// Whether the value is true in a condition.
    ///
    /// Only `nil` and `false` are false.
    @inline(__always)
    package var isTruthy: Bool {
        !(self.rawTag == Tag.nil.rawValue || (self.rawTag == Tag.boolean.rawValue && self.bits == 0))
    }

    /// The address of the value's text or elements.
    ///
    /// It is valid only for tags that hold an address, and is never null if `count > 0`.
    @inline(__always)
    package var address: UnsafeRawPointer {
        unsafe UnsafeRawPointer(bitPattern: UInt(self.bits)).unsafelyUnwrapped
    }
}

extension Value {
    /// Whether the value is a scalar or a string, which every format can write without conversion.
    var isPlain: Bool { self.isScalar || self.has(.string) }

    /// Whether the value is stored entirely in its own 16 bytes.
    @inline(__always)
    var isScalar: Bool { self.rawTag <= Tag.float.rawValue }
}
