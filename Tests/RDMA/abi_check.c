// Compiles only if the declarations in Sources/Transport/CMarbleRDMA/abi.h match rdma-core's headers.
#include <infiniband/verbs.h>
#include <rdma/rdma_cma.h>

#include "../../Sources/Transport/CMarbleRDMA/abi.h"

#define CONSTANT(name) _Static_assert((int)abi_##name == (int)name, #name);
CONSTANT(IBV_ACCESS_LOCAL_WRITE)
CONSTANT(IBV_QPT_RC)
CONSTANT(IBV_WR_RDMA_WRITE)
CONSTANT(IBV_WR_SEND)
CONSTANT(IBV_WC_SUCCESS)
CONSTANT(IBV_WC_WR_FLUSH_ERR)
CONSTANT(RDMA_PS_TCP)
CONSTANT(RDMA_OPTION_ID)
CONSTANT(RDMA_OPTION_ID_ACK_TIMEOUT)
CONSTANT(RDMA_CM_EVENT_ADDR_RESOLVED)
CONSTANT(RDMA_CM_EVENT_ADDR_ERROR)
CONSTANT(RDMA_CM_EVENT_ROUTE_RESOLVED)
CONSTANT(RDMA_CM_EVENT_ROUTE_ERROR)
CONSTANT(RDMA_CM_EVENT_CONNECT_REQUEST)
CONSTANT(RDMA_CM_EVENT_CONNECT_ERROR)
CONSTANT(RDMA_CM_EVENT_UNREACHABLE)
CONSTANT(RDMA_CM_EVENT_REJECTED)
CONSTANT(RDMA_CM_EVENT_ESTABLISHED)
CONSTANT(RDMA_CM_EVENT_DISCONNECTED)
CONSTANT(RDMA_CM_EVENT_DEVICE_REMOVAL)
CONSTANT(RDMA_CM_EVENT_ADDR_CHANGE)

// The structures that the shim allocates.
#define WHOLE(type) \
    _Static_assert(sizeof(struct abi_##type) == sizeof(struct type) && _Alignof(struct abi_##type) == _Alignof(struct type), #type);
WHOLE(ibv_sge)
WHOLE(ibv_send_wr)
WHOLE(ibv_recv_wr)
WHOLE(ibv_wc)
WHOLE(ibv_qp_init_attr)
WHOLE(rdma_conn_param)

#define MEMBER(type, member)                                                                \
    _Static_assert(                                                                         \
        offsetof(struct abi_##type, member) == offsetof(struct type, member) &&             \
            sizeof(((struct abi_##type *)0)->member) == sizeof(((struct type *)0)->member), \
        #type "." #member);
MEMBER(ibv_sge, addr)
MEMBER(ibv_sge, length)
MEMBER(ibv_sge, lkey)
MEMBER(ibv_send_wr, wr_id)
MEMBER(ibv_send_wr, next)
MEMBER(ibv_send_wr, sg_list)
MEMBER(ibv_send_wr, num_sge)
MEMBER(ibv_send_wr, opcode)
MEMBER(ibv_send_wr, send_flags)
MEMBER(ibv_send_wr, imm_data)
MEMBER(ibv_recv_wr, wr_id)
MEMBER(ibv_recv_wr, next)
MEMBER(ibv_recv_wr, sg_list)
MEMBER(ibv_recv_wr, num_sge)
MEMBER(ibv_wc, wr_id)
MEMBER(ibv_wc, status)
MEMBER(ibv_wc, opcode)
MEMBER(ibv_wc, vendor_err)
MEMBER(ibv_wc, byte_len)
MEMBER(ibv_context, device)
MEMBER(ibv_context, ops.poll_cq)
MEMBER(ibv_context, ops.req_notify_cq)
MEMBER(ibv_context, ops.post_send)
MEMBER(ibv_context, ops.post_recv)
MEMBER(ibv_comp_channel, context)
MEMBER(ibv_comp_channel, fd)
MEMBER(ibv_mr, context)
MEMBER(ibv_mr, pd)
MEMBER(ibv_mr, addr)
MEMBER(ibv_mr, length)
MEMBER(ibv_mr, handle)
MEMBER(ibv_mr, lkey)
MEMBER(ibv_qp_init_attr, qp_context)
MEMBER(ibv_qp_init_attr, send_cq)
MEMBER(ibv_qp_init_attr, recv_cq)
MEMBER(ibv_qp_init_attr, srq)
MEMBER(ibv_qp_init_attr, cap.max_send_wr)
MEMBER(ibv_qp_init_attr, cap.max_recv_wr)
MEMBER(ibv_qp_init_attr, cap.max_send_sge)
MEMBER(ibv_qp_init_attr, cap.max_recv_sge)
MEMBER(ibv_qp_init_attr, cap.max_inline_data)
MEMBER(ibv_qp_init_attr, qp_type)
MEMBER(ibv_qp_init_attr, sq_sig_all)
MEMBER(rdma_event_channel, fd)
MEMBER(rdma_cm_id, verbs)
MEMBER(rdma_cm_id, channel)
MEMBER(rdma_cm_id, context)
MEMBER(rdma_cm_id, qp)
MEMBER(rdma_cm_id, route.addr.src_storage)
MEMBER(rdma_cm_id, route.addr.dst_storage)
MEMBER(rdma_conn_param, private_data)
MEMBER(rdma_conn_param, private_data_len)
MEMBER(rdma_conn_param, responder_resources)
MEMBER(rdma_conn_param, initiator_depth)
MEMBER(rdma_conn_param, flow_control)
MEMBER(rdma_conn_param, retry_count)
MEMBER(rdma_conn_param, rnr_retry_count)
MEMBER(rdma_conn_param, srq)
MEMBER(rdma_conn_param, qp_num)
MEMBER(rdma_cm_event, id)
MEMBER(rdma_cm_event, listen_id)
MEMBER(rdma_cm_event, event)
MEMBER(rdma_cm_event, status)
MEMBER(rdma_cm_event, param.conn)

#define STRUCTURE(name) struct name
#define ENUMERATION(name) enum name
#define FUNCTION(result, name, ...) _Static_assert(__builtin_types_compatible_p(__typeof__(name), result(__VA_ARGS__)), #name);
ABI_VERBS_FUNCTIONS(FUNCTION, STRUCTURE, ENUMERATION)
ABI_CM_FUNCTIONS(FUNCTION, STRUCTURE, ENUMERATION)
_Static_assert(sizeof(enum ibv_wc_status) == sizeof(unsigned) && sizeof(enum rdma_port_space) == sizeof(unsigned), "enumerations");

#define OPERATION(name, ...) \
    _Static_assert(__builtin_types_compatible_p(__typeof__(((struct ibv_context_ops *)0)->name), int (*)(__VA_ARGS__)), #name);
OPERATION(poll_cq, struct ibv_cq *, int, struct ibv_wc *)
OPERATION(req_notify_cq, struct ibv_cq *, int)
OPERATION(post_send, struct ibv_qp *, struct ibv_send_wr *, struct ibv_send_wr **)
OPERATION(post_recv, struct ibv_qp *, struct ibv_recv_wr *, struct ibv_recv_wr **)
