/// Where the next pair of a ``PairBuffer`` belongs: so that a machine can add the commonest pairs without a call.
///
/// It lives as long as the buffer, at one address.
@safe
struct PairCursor {
    var count = 0
    /// So many pairs may be in the buffer after a direct append; 0 sends all to ``PairBuffer/append(key:value:)``.
    var limit = 0
    var keys: UnsafeMutablePointer<KeyWords>
    var values: UnsafeMutablePointer<Value>

    init(keys: UnsafeMutablePointer<KeyWords>, values: UnsafeMutablePointer<Value>) {
        unsafe self.keys = keys
        unsafe self.values = values
    }
}

extension UnsafeMutablePointer<PairCursor> {
    /// Adds a pair of short text and a scalar.
    ///
    /// - Returns: False, and nothing is added, where the pair is another or the buffer wants to be asked.
    @inline(__always)
    func append(key: Value, value: Value) -> Bool {
        let count = unsafe self.pointee.count
        // An empty text may have no address.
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
