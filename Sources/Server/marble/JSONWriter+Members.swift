import MarbleJSON
import MarbleServer
import NIOCore

extension JSONWriter {
    /// The text of an object with the members that `body` writes.
    static func line(_ body: (inout JSONWriter) -> Void) -> String { String(buffer: object(body)) }

    /// Writes the member `assessment`.
    mutating func member(_ assessment: ClusterAssessment) {
        key("assessment")
        if let text = try? ByteBuffer(json: AssessmentReport(assessment)) {
            json(text)
        } else {
            null()
        }
    }

    /// Writes an array with an object for each element, whose members `body` writes.
    mutating func member<Element>(
        _ name: String, objects: some Sequence<Element>, _ body: (inout JSONWriter, Element) -> Void
    ) {
        key(name)
        array(objects) { writer, element in writer.object { body(&$0, element) } }
    }
}
