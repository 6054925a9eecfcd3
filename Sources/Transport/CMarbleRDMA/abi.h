// The part of the stable ABI of libibverbs.so.1 and librdmacm.so.1 that the shim uses, so that building requires no RDMA
// headers. Each name is that of rdma-core with the prefix `abi_`. Tests/RDMA/abi_check.c compares every declaration with
// rdma-core's headers.
//
// A structure that the libraries allocate is declared only up to the last member in use.
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

enum {
    abi_IBV_ACCESS_LOCAL_WRITE = 1,
    abi_IBV_QPT_RC = 2,
    abi_IBV_WR_RDMA_WRITE = 0,
    abi_IBV_WR_SEND = 2,
    abi_IBV_WC_SUCCESS = 0,
    abi_IBV_WC_WR_FLUSH_ERR = 5,
    abi_RDMA_PS_TCP = 0x0106,
    abi_RDMA_OPTION_ID = 0,
    abi_RDMA_OPTION_ID_ACK_TIMEOUT = 3,
    abi_RDMA_CM_EVENT_ADDR_RESOLVED = 0,
    abi_RDMA_CM_EVENT_ADDR_ERROR = 1,
    abi_RDMA_CM_EVENT_ROUTE_RESOLVED = 2,
    abi_RDMA_CM_EVENT_ROUTE_ERROR = 3,
    abi_RDMA_CM_EVENT_CONNECT_REQUEST = 4,
    abi_RDMA_CM_EVENT_CONNECT_ERROR = 6,
    abi_RDMA_CM_EVENT_UNREACHABLE = 7,
    abi_RDMA_CM_EVENT_REJECTED = 8,
    abi_RDMA_CM_EVENT_ESTABLISHED = 9,
    abi_RDMA_CM_EVENT_DISCONNECTED = 10,
    abi_RDMA_CM_EVENT_DEVICE_REMOVAL = 11,
    abi_RDMA_CM_EVENT_ADDR_CHANGE = 14,
};

struct abi_ibv_device;
struct abi_ibv_pd;
struct abi_ibv_cq;
struct abi_ibv_qp;

struct abi_ibv_sge {
    uint64_t addr;
    uint32_t length;
    uint32_t lkey;
};

struct abi_ibv_send_wr {
    uint64_t wr_id;
    struct abi_ibv_send_wr *next;
    struct abi_ibv_sge *sg_list;
    int num_sge;
    unsigned opcode;
    unsigned send_flags;
    uint32_t imm_data;
    uint64_t unused[11];
};

struct abi_ibv_recv_wr {
    uint64_t wr_id;
    struct abi_ibv_recv_wr *next;
    struct abi_ibv_sge *sg_list;
    int num_sge;
};

struct abi_ibv_wc {
    uint64_t wr_id;
    unsigned status;
    unsigned opcode;
    uint32_t vendor_err;
    uint32_t byte_len;
    uint32_t unused[6];
};

// The data path consists of inline functions in verbs.h, which call the driver through this table.
struct abi_ibv_context_ops {
    void *unused_before[11];
    int (*poll_cq)(struct abi_ibv_cq *, int, struct abi_ibv_wc *);
    int (*req_notify_cq)(struct abi_ibv_cq *, int);
    void *unused_between[12];
    int (*post_send)(struct abi_ibv_qp *, struct abi_ibv_send_wr *, struct abi_ibv_send_wr **);
    int (*post_recv)(struct abi_ibv_qp *, struct abi_ibv_recv_wr *, struct abi_ibv_recv_wr **);
};

struct abi_ibv_context {
    struct abi_ibv_device *device;
    struct abi_ibv_context_ops ops;
};

struct abi_ibv_comp_channel {
    struct abi_ibv_context *context;
    int fd;
};

struct abi_ibv_mr {
    struct abi_ibv_context *context;
    struct abi_ibv_pd *pd;
    void *addr;
    size_t length;
    uint32_t handle;
    uint32_t lkey;
};

struct abi_ibv_qp_cap {
    uint32_t max_send_wr;
    uint32_t max_recv_wr;
    uint32_t max_send_sge;
    uint32_t max_recv_sge;
    uint32_t max_inline_data;
};

struct abi_ibv_qp_init_attr {
    void *qp_context;
    struct abi_ibv_cq *send_cq;
    struct abi_ibv_cq *recv_cq;
    void *srq;
    struct abi_ibv_qp_cap cap;
    unsigned qp_type;
    int sq_sig_all;
};

struct abi_rdma_event_channel {
    int fd;
};

struct abi_rdma_addr {
    struct sockaddr_storage src_storage;
    struct sockaddr_storage dst_storage;
};

struct abi_rdma_route {
    struct abi_rdma_addr addr;
};

struct abi_rdma_cm_id {
    struct abi_ibv_context *verbs;
    struct abi_rdma_event_channel *channel;
    void *context;
    struct abi_ibv_qp *qp;
    struct abi_rdma_route route;
};

struct abi_rdma_conn_param {
    const void *private_data;
    uint8_t private_data_len;
    uint8_t responder_resources;
    uint8_t initiator_depth;
    uint8_t flow_control;
    uint8_t retry_count;
    uint8_t rnr_retry_count;
    uint8_t srq;
    uint32_t qp_num;
};

struct abi_rdma_cm_event {
    struct abi_rdma_cm_id *id;
    struct abi_rdma_cm_id *listen_id;
    unsigned event;
    int status;
    union {
        struct abi_rdma_conn_param conn;
    } param;
};

// F(result, name, parameters…) for each function. S(name) stands for a structure, and E(name) for an enumeration.
#define ABI_VERBS_FUNCTIONS(F, S, E)                                                                  \
    F(const char *, ibv_get_device_name, S(ibv_device) *)                                             \
    F(const char *, ibv_wc_status_str, E(ibv_wc_status))                                              \
    F(S(ibv_pd) *, ibv_alloc_pd, S(ibv_context) *)                                                    \
    F(int, ibv_dealloc_pd, S(ibv_pd) *)                                                               \
    F(S(ibv_mr) *, ibv_reg_mr, S(ibv_pd) *, void *, size_t, int)                                      \
    F(int, ibv_dereg_mr, S(ibv_mr) *)                                                                 \
    F(S(ibv_comp_channel) *, ibv_create_comp_channel, S(ibv_context) *)                               \
    F(int, ibv_destroy_comp_channel, S(ibv_comp_channel) *)                                           \
    F(S(ibv_cq) *, ibv_create_cq, S(ibv_context) *, int, void *, S(ibv_comp_channel) *, int)          \
    F(int, ibv_destroy_cq, S(ibv_cq) *)                                                               \
    F(int, ibv_get_cq_event, S(ibv_comp_channel) *, S(ibv_cq) **, void **)                            \
    F(void, ibv_ack_cq_events, S(ibv_cq) *, unsigned)

#define ABI_CM_FUNCTIONS(F, S, E)                                                                     \
    F(S(rdma_event_channel) *, rdma_create_event_channel, void)                                       \
    F(void, rdma_destroy_event_channel, S(rdma_event_channel) *)                                      \
    F(int, rdma_get_cm_event, S(rdma_event_channel) *, S(rdma_cm_event) **)                           \
    F(int, rdma_ack_cm_event, S(rdma_cm_event) *)                                                     \
    F(int, rdma_create_id, S(rdma_event_channel) *, S(rdma_cm_id) **, void *, E(rdma_port_space))     \
    F(int, rdma_destroy_id, S(rdma_cm_id) *)                                                          \
    F(int, rdma_set_option, S(rdma_cm_id) *, int, int, void *, size_t)                                \
    F(int, rdma_bind_addr, S(rdma_cm_id) *, struct sockaddr *)                                        \
    F(int, rdma_listen, S(rdma_cm_id) *, int)                                                         \
    F(int, rdma_resolve_addr, S(rdma_cm_id) *, struct sockaddr *, struct sockaddr *, int)             \
    F(int, rdma_resolve_route, S(rdma_cm_id) *, int)                                                  \
    F(int, rdma_create_qp, S(rdma_cm_id) *, S(ibv_pd) *, S(ibv_qp_init_attr) *)                       \
    F(void, rdma_destroy_qp, S(rdma_cm_id) *)                                                         \
    F(int, rdma_connect, S(rdma_cm_id) *, S(rdma_conn_param) *)                                       \
    F(int, rdma_accept, S(rdma_cm_id) *, S(rdma_conn_param) *)                                        \
    F(int, rdma_reject, S(rdma_cm_id) *, const void *, uint8_t)                                       \
    F(int, rdma_disconnect, S(rdma_cm_id) *)
