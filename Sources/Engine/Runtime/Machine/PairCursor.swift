/// The write position in a ``PairBuffer``, which lets a machine append common kinds of pair without a function call.
///
/// It has a fixed address and the same lifetime as the buffer.
@safe
struct PairCursor {
    var count = 0
    /// The pair count up to which direct appends are allowed.
    ///
    /// If it is 0, all pairs go through ``PairBuffer/append(key:value:)``.
    var limit = 0
    var keys: UnsafeMutablePointer<KeyWords>
    var values: UnsafeMutablePointer<Value>

    init(keys: UnsafeMutablePointer<KeyWords>, values: UnsafeMutablePointer<Value>) {
        unsafe self.keys = keys
        unsafe self.values = values
    }
}

extension UnsafeMutablePointer<PairCursor> {
    /// Appends a pair with a short text key and a scalar value.
    ///
    /// Returns false and appends nothing for any other pair, or if the limit is reached.
    @inline(__always)
    func append(key: Value, value: Value) -> Bool {
        let count = unsafe self.pointee.count
        // An empty string may have a null address.
        let isShortText = key.has(.string) && UInt(bitPattern: key.count &- 1) < UInt(KeyWords.inlineLimit)
        guard isShortText, value.isScalar, KeyWords.canRead(key.bits), unsafe count < self.pointee.limit else {
            return false
        }
        let words = unsafe KeyWords(short: key.address, count: key.count, kind: KeyKind.shortText)
        unsafe self.pointee.keys[count] = words
        unsafe self.pointee.values[count] = value
        unsafe self.pointee.count = count &+ 1
        return true
    }
}
