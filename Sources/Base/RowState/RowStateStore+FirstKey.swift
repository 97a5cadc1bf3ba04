extension RowStateStore {
    /// Returns the key with the lowest hash, or nil if the store is empty.
    ///
    /// The key may be passed to the other methods. It is valid until this method is called again or keys expire.
    package func firstKey() throws(RowStateError) -> RowKey? {
        guard self.keyCount > 0 else { return nil }
        try self.makeRoom()
        let page = try self.entries.page(at: .first)
        unsafe self.examinedKey.set(page.key(ofRun: 0))
        return unsafe RowKey(self.examinedKey.bytes.buffer, hash: page.lead(ofRun: 0))
    }
}
