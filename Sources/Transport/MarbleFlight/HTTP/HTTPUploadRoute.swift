/// Paths to which plain HTTP clients post a body of any format.
///
/// The service receives the body unchanged as an action, so authentication, middleware and deadlines apply as to any call.
/// The action's first result is the JSON body of the response.
package struct HTTPUploadRoute: Sendable {
    /// The call's header with the request's target: the path and the query.
    package static let targetHeader: String = ":upload-target"
    /// The trailer by which a failed call chooses a more exact HTTP status than its code implies.
    package static let statusTrailer: String = "marble-http-status"

    /// The call's name for a header about the connection or the body, such as `content-type`. Clients can't send such names.
    package static func header(_ name: String) -> String { ":upload-header-" + name }

    let pathPrefix: String
    let actionType: String
    let bodyByteCountMax: Int

    package init(pathPrefix: String, actionType: String, bodyByteCountMax: Int) {
        self.pathPrefix = pathPrefix
        self.actionType = actionType
        self.bodyByteCountMax = bodyByteCountMax
    }
}
