# Builds the C program that `bench/run` compares with raftq.
CFLAGS ?= -O2 -g
CFLAGS += -std=gnu23 -Wall -Wextra -Werror -pthread
OUT ?= ../target/bench

$(OUT)/accept_all: accept_all.c
	@pkg-config --exists libnetfilter_queue || { \
		echo "libnetfilter_queue is missing: apt-get install libnetfilter-queue-dev pkg-config" >&2; \
		exit 5; }
	@mkdir -p $(OUT)
	$(CC) $(CFLAGS) -o $@ $< $$(pkg-config --cflags --libs libnetfilter_queue)
