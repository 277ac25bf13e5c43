<?php
// The driver of the PHP libraries, as ../doc.go describes it. They come from Debian's packages.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';
require 'Predis/autoload.php';
require 'Symfony/Component/Lock/autoload.php';

use Illuminate\Cache\{RedisStore, Repository};
use Illuminate\Redis\RedisManager;
use Symfony\Component\Lock;

if ($argc === 1) {
    exit(extension_loaded('redis') ? 0 : 1); // the tests ask whether all is installed
}
[, $name, $url] = $argv;
$redis = new RedisManager(null, $name === 'laravel-predis' ? 'predis' : 'phpredis', ['default' => ['url' => $url]]);
$cache = new Repository(new RedisStore($redis));
$locks = [];

echo "ready\n";
while ($line = fgets(STDIN)) {
    [$verb, $key, $ms] = explode(' ', trim($line));
    try {
        if ($verb === 'acquire') {
            $locks[$key] = $name === 'symfony-lock'
                ? (new Lock\LockFactory(new Lock\Store\RedisStore($redis->connection()->client())))->createLock($key, $ms / 1000, false)
                : $cache->lock($key, $ms / 1000);
        }
        echo json_encode($locks[$key]->$verb()), "\n";
    } catch (Exception $error) {
        $redis->purge(); // the next web request would have a new connection too
        echo 'error ', json_encode(($error->getPrevious() ?? $error)->getMessage(), JSON_UNESCAPED_SLASHES), "\n";
    }
}
