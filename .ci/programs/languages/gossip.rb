#!/usr/bin/env ruby
# The set of threads.py in Ruby, with a thread for each message.

require "json"
require "set"

class Node
  def initialize
    @lock = Mutex.new
    @elements = Set.new
    @acknowledged = Hash.new(0)
  end

  def handle(message)
    message => { src: sender, dest: node, body: }
    reply = { type: "#{body[:type]}_ok", in_reply_to: body[:msg_id] }.compact
    @lock.synchronize do
      case body[:type]
      when "init" then Thread.new { gossip(node, body[:node_ids] - [node]) }
      when "add" then @elements << body[:element]
      when "read" then reply[:value] = @elements.to_a
      when "gossip"
        @elements.merge(body[:elements])
        reply[:count] = body[:count]
      when "gossip_ok"
        @acknowledged[sender] = [@acknowledged[sender], body[:count]].max
        return
      end
      transmit(node, sender, reply)
    end
  end

  private

  def transmit(src, dest, body) = puts(JSON.generate({ src:, dest:, body: }))

  def gossip(node, peers)
    until peers.empty?
      sleep rand(0.05..0.15)
      peer = peers.sample
      @lock.synchronize do
        news = @elements.drop(@acknowledged[peer])
        transmit(node, peer, { type: "gossip", elements: news, count: @elements.size }) unless news.empty?
      end
    end
  end
end

$stdout.sync = true
Thread.abort_on_exception = true
node = Node.new
$stdin.each_line { |line| Thread.new { node.handle(JSON.parse(line, symbolize_names: true)) } }
