# Sidekiq jobs, fetched and executed in this process.
require 'sidekiq'
require 'sidekiq/api'
require 'sidekiq/fetch'

# Sidekiq itself uses deprecated client calls.
Redis.silence_deprecations = true

url = ENV.fetch('REDIS_URL')
Sidekiq.configure_client { |config| config.redis = { url: url } }

class Add
  include Sidekiq::Worker

  def perform(a, b)
    a + b
  end
end

@failed = false

def check(name)
  raise 'not as expected' unless yield
  puts "ok: #{name}"
rescue StandardError => e
  @failed = true
  puts "failed: #{name}\n#{e.full_message(highlight: false)}"
end

queue = Sidekiq::Queue.new

check('a job is queued') do
  id = Add.perform_async(1, 2)
  queue.find_job(id).args == [1, 2]
end

check('many jobs are queued at once') do
  Sidekiq::Client.push_bulk('class' => Add, 'args' => Array.new(50) { |i| [i, i] }).size == 50 && queue.size == 51
end

check('a worker fetches jobs in their order') do
  fetch = Sidekiq::BasicFetch.new(queues: ['default'], strict: true)
  Sidekiq.load_json(fetch.retrieve_work.job)['args'] == [1, 2]
end

check('a scheduled job waits for its time') do
  Add.perform_in(3600, 1, 1)
  Sidekiq::ScheduledSet.new.size == 1 && Sidekiq::ScheduledSet.new.clear
end

check('a dead job is kept and tried again') do
  Sidekiq::DeadSet.new.kill(Sidekiq.dump_json('class' => 'Add', 'args' => [1, 1], 'jid' => 'a', 'queue' => 'default'))
  Sidekiq::DeadSet.new.first.retry && Sidekiq::DeadSet.new.size.zero?
end

check('the statistics count all') { Sidekiq::Stats.new.enqueued == queue.size }

check('a queue is cleared') { queue.clear && queue.size.zero? }

exit(@failed ? 1 : 0)
