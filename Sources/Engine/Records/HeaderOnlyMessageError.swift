/// A CSV message whose only line would be discarded as a header, although it may be a record.
struct HeaderOnlyMessageError: Error, CustomStringConvertible {
    var description: String {
        "the CSV message has no record after its header; each message is read like a file, so remove :header true "
            + "unless each message has a header"
    }
}
